//! Linux, macOS and the BSDs.

use std::ffi::OsStr;
use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};

use cs_folder::{RelPath, Traits};
use rustix::fs::Access;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, kill_process_group, setrlimit};
use tokio::process::{Child, Command};
use tokio::signal::unix::{self, SignalKind, signal};

use super::Signal;

/// The default editor.
pub(crate) const EDITOR: &str = "vi";

/// The variable that names the directory for temporary files.
pub(crate) const TEMP_VARIABLE: &str = "TMPDIR";

/// Most bytes in the path of a socket: the size of `sun_path`, less its final zero (unix(4)).
pub(crate) const MAX_SOCKET_PATH: usize = if cfg!(target_os = "linux") { 107 } else { 103 };

/// Runs the program. The stack of the main thread has 8 MB.
pub(crate) fn with_large_stack(program: fn() -> ExitCode) -> ExitCode {
    program()
}

/// The signals that end a process. They are caught from now until the process ends.
pub(crate) struct Signals {
    interrupt: unix::Signal,
    terminate: unix::Signal,
    /// `None` if this process was started to ignore `SIGHUP`, as `nohup` does.
    hangup: Option<unix::Signal>,
}

impl Signals {
    pub(crate) fn catch() -> io::Result<Self> {
        let is_heeded = !cs_folder::system::is_hangup_ignored();
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: is_heeded.then(|| signal(SignalKind::hangup())).transpose()?,
        })
    }

    /// Waits for the next signal. None is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.interrupt.recv() => Signal::Interrupt,
            _ = self.terminate.recv() => Signal::Terminate,
            Some(()) = async { self.hangup.as_mut()?.recv().await } => Signal::Hangup,
        }
    }
}

/// Raises the number of files that this process may have open. The usual limit, 256 on macOS and 1,024
/// on Linux, is too low for a node with many spaces.
pub(crate) fn allow_many_files() {
    /// macOS refuses more than its `OPEN_MAX` (setrlimit(2)).
    const MANY: u64 = if cfg!(target_os = "macos") { 10_240 } else { 65_536 };
    let limit = getrlimit(Resource::Nofile);
    let raised = limit.current.map(|now| now.max(limit.maximum.map_or(MANY, |most| most.min(MANY))));
    // The node also runs with the old limit.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: raised, ..limit });
}

/// Notifies systemd that the node is ready. Does nothing if another program started it.
pub(crate) fn notify_ready() {
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
}

/// Returns whether standard output shows colours and bold text.
pub(crate) fn has_styles() -> bool {
    io::stdout().is_terminal()
}

/// Lets a command outlive this process and its terminal.
pub(crate) fn detach(command: &mut Command) {
    // The new process must not inherit open files: a pipe of the caller would never close.
    // With unsorted exceptions, the library does without `close_range`, for which Android kills a process.
    close_fds::set_fds_cloexec(3, &[i32::MAX, i32::MAX - 1]);
    // In a process group of its own, it does not get Ctrl-C from the terminal.
    command.current_dir("/").process_group(0);
}

/// Starts a command after [`detach`], so that it also outlives a remote session.
pub(crate) fn spawn_lasting(command: &mut Command) -> io::Result<Child> {
    command.spawn()
}

/// Runs another program as this process. Returns if that fails.
pub(crate) fn replace_process(mut command: std::process::Command) {
    let _ = std::os::unix::process::CommandExt::exec(&mut command);
}

/// Returns a command that runs a line in the shell. Each variable in the line is one word, even
/// without quotes. The shell never reads its value as a command.
pub(crate) fn shell_with(line: &str, variables: &[(&str, PathBuf)]) -> std::process::Command {
    let mut command = std::process::Command::new("sh");
    command.arg("-fc").arg(format!("IFS=\n{line}")).envs(variables.iter().cloned());
    command
}

/// Whether reading from the terminal would stop this process, as after `&` in a shell.
pub(crate) fn is_background_job() -> bool {
    rustix::termios::tcgetpgrp(io::stdin()).is_ok_and(|group| group != rustix::process::getpgrp())
}

/// A line that runs in the shell. Dropping it kills all its processes.
pub(crate) struct Job {
    pub(crate) shell: Child,
    group: Option<Pid>,
}

impl Job {
    /// Starts the shell, without input and with pipes for its output.
    pub(crate) fn start(line: &str) -> io::Result<Self> {
        let mut command = Command::new("/bin/sh");
        command.arg("-c").arg(line).process_group(0);
        let shell = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        Ok(Self { group: shell.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)), shell })
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if let Some(group) = self.group {
            // Fails only if all processes have ended already.
            let _ = kill_process_group(group, rustix::process::Signal::KILL);
        }
    }
}

/// Opens an HTML file in the browser. Returns `false` if that fails, or if the user has no desktop.
pub(crate) async fn open_in_browser(file: &Path) -> bool {
    let is_set = |name| std::env::var_os(name).is_some();
    let (program, has_desktop) = match cfg!(target_os = "macos") {
        true => ("open", !is_set("SSH_CONNECTION")),
        false => ("xdg-open", is_set("DISPLAY") || is_set("WAYLAND_DISPLAY")),
    };
    let mut command = Command::new(program);
    command.arg(file).stdout(Stdio::null()).stderr(Stdio::null());
    has_desktop && command.status().await.is_ok_and(|status| status.success())
}

/// Returns whether a file can be run.
pub(crate) fn is_program(file: &Path) -> bool {
    file.metadata().is_ok_and(|found| found.is_file() && found.mode() & 0o111 != 0)
}

/// Returns a path that the user typed, with `/` between its names.
pub(crate) fn with_slashes(typed: &str) -> String {
    typed.to_owned()
}

/// Returns a place on disk as the user meant it, if the shell has damaged it.
pub(crate) fn as_meant(typed: PathBuf) -> PathBuf {
    typed
}

/// Returns the absolute path of something that exists, without links.
pub(crate) fn canonical(path: &Path) -> io::Result<PathBuf> {
    path.canonicalize()
}

/// Whether two absolute paths exist, and are in one file system.
pub(crate) fn is_same_disk(a: &Path, b: &Path) -> bool {
    matches!((a.metadata(), b.metadata()), (Ok(a), Ok(b)) if a.dev() == b.dev())
}

/// Returns a name that a file can have on this system, and that is similar to `name`.
pub(crate) fn fit_name(name: &str) -> String {
    name.replace('/', "_")
}

/// Returns whether the system allows all names of a path.
pub(crate) fn can_hold(path: &RelPath) -> bool {
    let traits = if cfg!(target_os = "macos") { Traits::APFS } else { Traits::LINUX };
    traits.allows(path)
}

/// Fails unless this user may list a directory and create files in it.
pub(crate) fn check_access(dir: &Path) -> io::Result<()> {
    Ok(rustix::fs::access(dir, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)?)
}

/// Returns options to write a file in the state directory. Only this user may read a new one.
pub(crate) fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).mode(0o600);
    options
}

/// Creates a new file with these permissions, as far as the system has them.
pub(crate) fn create_file(path: &Path, mode: u32) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(mode).open(path)
}

/// Creates a new directory with these permissions, as far as the system has them.
pub(crate) fn create_dir(path: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().mode(mode).create(path)
}

/// Creates a symbolic link. Fails with `Unsupported` where cosync creates none.
pub(crate) fn create_link(target: &[u8], path: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(OsStr::from_bytes(target), path)
}

/// Sets the executable bit of a file, if the system has one.
pub(crate) fn set_executable(file: &Path) -> io::Result<()> {
    std::fs::set_permissions(file, Permissions::from_mode(0o755))
}

/// Returns whether a file has the executable bit.
pub(crate) fn is_executable(file: &Metadata) -> bool {
    file.mode() & 0o100 != 0
}
