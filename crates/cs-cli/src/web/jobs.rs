//! Runs commands for the page, each on a thread of its own, with the code that a terminal runs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use clap::Parser;
use cs_daemon::Home;
use cs_proto::api::{Problem, ProblemCode, Reply};
use tokio::sync::{Notify, watch};

use crate::client::Client;
use crate::client::launch::restart;
use crate::commands::args::{self, Args, Command};
use crate::commands::{dispatch, service};
use crate::text::dialogue::{self, Transcript};
use crate::text::output::Output;
use crate::web::form::Form;
use crate::web::{lock, secret};

/// The most jobs that run at once.
const AT_ONCE: usize = 16;

/// A job that has ended is forgotten when no page has asked for it for this long.
const KEPT_FOR: Duration = Duration::from_secs(10 * 60);

/// The same as the main thread has on Linux.
const STACK_BYTES: usize = 8 << 20;

/// What a job does.
pub(super) enum Work {
    /// Runs commands in order, until one fails.
    Commands(Vec<Command>),
    Restart,
    /// Lets the system start cosync, which also restarts it.
    InstallService,
}

#[derive(Default)]
pub(super) struct Jobs {
    open: Mutex<BTreeMap<String, Job>>,
    is_restarting: Arc<AtomicBool>,
}

#[derive(Clone)]
pub(super) struct Job {
    /// The form that has started it.
    pub(super) form: Form,
    transcript: watch::Sender<Transcript>,
    stop: Arc<Notify>,
    asked_at: Instant,
}

/// Reads a command line, without the name of the program.
pub(super) fn parse(words: &[String]) -> Result<Command, Problem> {
    let args = Args::try_parse_from(["cosync".to_owned()].iter().chain(words)).map_err(|error| {
        let what = match std::error::Error::source(&error) {
            Some(cause) => format!("A value cannot be used: {cause}."),
            None => args::first_line(&error),
        };
        Problem::new(ProblemCode::Usage, what, "Correct the form, and send it again.")
    })?;
    Ok(args.command)
}

/// Runs a quick command, and returns what `--json` would print.
pub(super) async fn read(home: &Home, words: &[String]) -> Result<serde_json::Value, Problem> {
    let job = Job::start(home, Form::default(), Work::Commands(vec![parse(words)?]), Arc::default())?;
    let transcript = job.wait(Duration::MAX).await;
    transcript.end.unwrap_or(Ok(())).map(|()| transcript.object)
}

impl Jobs {
    /// Starts a job, and returns its ID.
    pub(super) fn start(&self, home: &Home, form: Form, work: Work) -> Result<String, Problem> {
        let mut open = lock(&self.open);
        if open.values().filter(|job| job.is_running()).count() >= AT_ONCE {
            let what = format!("{AT_ONCE} tasks are running already.");
            return Err(Problem::new(ProblemCode::Failed, what, "Wait until one of them has ended."));
        }
        let id = secret();
        open.insert(id.clone(), Job::start(home, form, work, Arc::clone(&self.is_restarting))?);
        Ok(id)
    }

    pub(super) fn find(&self, id: &str) -> Result<Job, Problem> {
        let mut open = lock(&self.open);
        let job = open.get_mut(id).ok_or_else(|| {
            Problem::new(
                ProblemCode::NotFound,
                "This task is over.",
                "The web interface shows what came of it.",
            )
        })?;
        job.asked_at = Instant::now();
        Ok(job.clone())
    }

    /// Forgets a job whose result a page has got. That result may have a key.
    pub(super) fn forget(&self, id: &str) {
        lock(&self.open).remove(id);
    }

    pub(super) fn sweep(&self) {
        lock(&self.open).retain(|_, job| job.is_running() || job.asked_at.elapsed() < KEPT_FOR);
    }

    pub(super) fn is_busy(&self) -> bool {
        lock(&self.open).values().any(Job::is_running)
    }

    /// Whether the node restarts, or has failed to. The page must stay, to correct the settings.
    pub(super) fn is_restarting(&self) -> bool {
        self.is_restarting.load(Ordering::SeqCst)
    }
}

impl Job {
    fn start(home: &Home, form: Form, work: Work, is_restarting: Arc<AtomicBool>) -> Result<Self, Problem> {
        let job = Self {
            form,
            transcript: watch::Sender::default(),
            stop: Arc::default(),
            asked_at: Instant::now(),
        };
        let (transcript, stop) = (job.transcript.clone(), Arc::clone(&job.stop));
        let (client, runtime) =
            (Client::new(home.clone(), Output::new(true)), tokio::runtime::Handle::current());
        let run = move || {
            dialogue::begin(transcript);
            let stoppable = async {
                tokio::select! {
                    end = carry_out(&client, work, &is_restarting) => end,
                    () = stop.notified() => Err(failed("The task was stopped before its end.")),
                }
            };
            let end = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| runtime.block_on(stoppable)));
            dialogue::record(|it| it.end = Some(end.unwrap_or_else(|_| Err(failed("The task has failed.")))));
        };
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(run);
        thread.map(|_| job).map_err(|error| failed(&format!("The task cannot be started: {error}.")))
    }

    fn is_running(&self) -> bool {
        self.transcript.borrow().end.is_none()
    }

    /// Answers the open question, if there is one.
    pub(super) fn answer(&self, word: &str) {
        self.transcript.send_modify(|it| _ = it.question.take().map(|(_, to)| to.send(word.to_owned())));
    }

    /// Ends the command, as Ctrl-C would.
    pub(super) fn stop(&self) {
        self.stop.notify_one();
    }

    /// Returns the transcript when the job has ended or asks a question, or after some time.
    pub(super) async fn wait(&self, limit: Duration) -> Transcript {
        let mut changes = self.transcript.subscribe();
        let needs_page =
            async { changes.wait_for(|it| it.end.is_some() || it.question.is_some()).await.is_ok() };
        let _ = tokio::time::timeout(limit, needs_page).await;
        self.transcript.borrow().clone()
    }
}

async fn carry_out(client: &Client, work: Work, is_restarting: &AtomicBool) -> Result<(), Problem> {
    match work {
        Work::Commands(commands) => {
            for command in commands {
                dispatch::dispatch(command, client).await?;
            }
        }
        Work::Restart => {
            is_restarting.store(true, Ordering::SeqCst);
            restart::run(client).await?;
            is_restarting.store(false, Ordering::SeqCst);
        }
        Work::InstallService => {
            is_restarting.store(true, Ordering::SeqCst);
            let installed = service::turn_on(client).await;
            is_restarting.store(!client.is_running().await, Ordering::SeqCst);
            client.out.reply(&Reply::Done { message: installed? })?;
        }
    }
    Ok(())
}

fn failed(what: &str) -> Problem {
    Problem::new(ProblemCode::Failed, what, "What it has done so far stays. You can start it again.")
}
