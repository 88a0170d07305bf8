//! Windows 10 and later. `unix.rs` describes what each item is for.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, IsTerminal};
use std::os::windows::fs::OpenOptionsExt;
use std::os::windows::io::AsRawHandle;
use std::os::windows::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};

use cs_folder::{RelPath, Traits};
use tokio::process::{Child, Command};
use tokio::signal::windows::{
    CtrlBreak, CtrlC, CtrlClose, CtrlShutdown, ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown,
};
use windows_sys::Win32::Foundation::{HANDLE_FLAG_INHERIT, SetHandleInformation};
use windows_sys::Win32::Storage::FileSystem::{
    FILE_ADD_FILE, FILE_FLAG_BACKUP_SEMANTICS, FILE_LIST_DIRECTORY,
};
use windows_sys::Win32::System::Threading::{
    CREATE_BREAKAWAY_FROM_JOB, CREATE_NEW_PROCESS_GROUP, CREATE_NO_WINDOW,
};

use super::Signal;

pub(crate) const EDITOR: &str = "notepad";

pub(crate) const TEMP_VARIABLE: &str = "TMP";

/// The name of a pipe has the same length for every state directory.
pub(crate) const MAX_SOCKET_PATH: usize = usize::MAX;

/// The process gets a console of its own without a window, which the programs that it runs share.
const DETACHED: u32 = CREATE_NO_WINDOW | CREATE_NEW_PROCESS_GROUP;

/// Runs the program on another thread, since the stack of the main thread has only 1 MB.
pub(crate) fn with_large_stack(program: fn() -> ExitCode) -> ExitCode {
    match std::thread::Builder::new().stack_size(8 << 20).spawn(program) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => program(),
    }
}

/// The events of the console ("HandlerRoutine callback function"). After the last two, Windows ends
/// the process within 5 s. The event of a logoff is left out: only services get it, for any user.
pub(crate) struct Signals(CtrlC, CtrlBreak, CtrlClose, CtrlShutdown);

impl Signals {
    pub(crate) fn catch() -> io::Result<Self> {
        Ok(Self(ctrl_c()?, ctrl_break()?, ctrl_close()?, ctrl_shutdown()?))
    }

    pub(crate) async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.0.recv() => Signal::Interrupt,
            _ = self.1.recv() => Signal::Terminate,
            _ = self.2.recv() => Signal::Hangup,
            _ = self.3.recv() => Signal::Terminate,
        }
    }
}

/// Does nothing, since a process may have millions of handles.
pub(crate) fn allow_many_files() {}

pub(crate) fn notify_ready() {}

/// Also turns on the escape sequences of the console, which are off at first.
pub(crate) fn has_styles() -> bool {
    io::stdout().is_terminal() && console::Term::stdout().features().colors_supported()
}

#[allow(unsafe_code, reason = "the standard library cannot keep a handle from being inherited")]
pub(crate) fn detach(command: &mut Command) {
    // The new process must not inherit these: a pipe of the caller would never close.
    for handle in [io::stdin().as_raw_handle(), io::stdout().as_raw_handle(), io::stderr().as_raw_handle()] {
        // SAFETY: the call only changes a flag of the handle, and fails if the handle is not open.
        unsafe { SetHandleInformation(handle, HANDLE_FLAG_INHERIT, 0) };
    }
    // The current directory of a process cannot be removed, and its drive cannot be ejected.
    command.current_dir(windows_dir()).creation_flags(DETACHED);
}

/// The SSH server and some terminals kill their job object with all its processes. So the new
/// process leaves the job, unless the job forbids that.
pub(crate) fn spawn_lasting(command: &mut Command) -> io::Result<Child> {
    let outside = command.creation_flags(DETACHED | CREATE_BREAKAWAY_FROM_JOB).spawn();
    outside.or_else(|_| command.creation_flags(DETACHED).spawn())
}

fn windows_dir() -> PathBuf {
    std::env::var_os("SystemRoot").map_or_else(|| r"C:\Windows".into(), PathBuf::from)
}

/// Whether reading from the console would stop this process. Windows has no such jobs.
pub(crate) fn is_background_job() -> bool {
    false
}

/// Runs `cmd`. A variable may be written as `$NAME` or `%NAME%`, with or without quotes.
pub(crate) fn shell_with(line: &str, variables: &[(&str, PathBuf)]) -> std::process::Command {
    // `cmd` expands a variable only once, and reads the text between quotes as it is. A path cannot
    // contain a quote.
    let line = variables.iter().fold(line.to_owned(), |line, (name, _)| {
        let (bare, quoted) = (format!("%{name}%"), format!("\"%{name}%\""));
        line.replace(&format!("${name}"), &bare).replace(&quoted, &bare).replace(&bare, &quoted)
    });
    let mut command = std::process::Command::new(windows_dir().join(r"System32\cmd.exe"));
    // No commands from the registry, no variables between `!`, and only the outer quotes are removed.
    command.raw_arg(format!("/d /v:off /s /c \"{line}\"")).envs(variables.iter().cloned());
    command
}

pub(crate) struct Job {
    pub(crate) shell: Child,
}

impl Job {
    pub(crate) fn start(line: &str) -> io::Result<Self> {
        let mut command = Command::from(shell_with(line, &[]));
        command.creation_flags(DETACHED).kill_on_drop(true);
        let shell = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        Ok(Self { shell })
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        // A shell that has ended has no ID any more.
        if let Some(id) = self.shell.id() {
            let mut kill = std::process::Command::new(windows_dir().join(r"System32\taskkill.exe"));
            // If this fails, only the shell itself is killed.
            let _ = kill.args(["/f", "/t", "/pid", &id.to_string()]).creation_flags(DETACHED).output();
        }
    }
}

/// Windows cannot run another program as this process.
pub(crate) fn replace_process(_: std::process::Command) {}

pub(crate) async fn open_in_browser(file: &Path) -> bool {
    // The first argument of `start` is the title of a window.
    let mut command = Command::from(shell_with("start \"\" $PAGE", &[("PAGE", file.to_owned())]));
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let has_desktop = std::env::var_os("SSH_CONNECTION").is_none();
    has_desktop && command.status().await.is_ok_and(|status| status.success())
}

/// Only `.exe` may be left out of the name, as for [`Command`].
pub(crate) fn is_program(file: &Path) -> bool {
    let kinds = ["exe", "com", "cmd", "bat"];
    let is_named =
        file.extension().is_some_and(|end| kinds.iter().any(|kind| end.eq_ignore_ascii_case(kind)));
    if is_named { file.is_file() } else { file.with_added_extension("exe").is_file() }
}

pub(crate) fn with_slashes(typed: &str) -> String {
    typed.trim_end_matches('"').replace('\\', "/")
}

/// `"C:\My Files\"` arrives with a quote at its end, since `\"` is an escape. No name has a quote.
pub(crate) fn as_meant(typed: PathBuf) -> PathBuf {
    typed.to_str().and_then(|text| text.strip_suffix('"')).map(PathBuf::from).unwrap_or(typed)
}

/// Compares the drives.
pub(crate) fn is_same_disk(a: &Path, b: &Path) -> bool {
    a.components().next() == b.components().next()
}

/// Leaves out the prefix `\\?\`, unless the path needs it. The standard library adds it again to
/// long paths.
pub(crate) fn canonical(path: &Path) -> io::Result<PathBuf> {
    let full = path.canonicalize()?;
    let short = full.to_str().and_then(|text| match text.strip_prefix(r"\\?\UNC\") {
        Some(share) => Some(PathBuf::from(format!(r"\\{share}"))),
        None => text.strip_prefix(r"\\?\").map(PathBuf::from),
    });
    Ok(short.filter(|short| std::path::absolute(short).is_ok_and(|same| same == *short)).unwrap_or(full))
}

pub(crate) fn fit_name(name: &str) -> String {
    let is_allowed = |name: &str| !name.contains('/') && RelPath::new(name).is_ok_and(|path| can_hold(&path));
    if is_allowed(name) {
        return name.to_owned();
    }
    // What remains wrong is the name of a device, or the last character.
    let plain = name.replace(|c: char| !is_allowed(&format!("_{c}_")), "_");
    if is_allowed(&plain) { plain } else { plain.replace(['.', ' '], "_") + "_" }
}

pub(crate) fn can_hold(path: &RelPath) -> bool {
    Traits::WINDOWS.allows(path)
}

pub(crate) fn check_access(dir: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.access_mode(FILE_LIST_DIRECTORY | FILE_ADD_FILE).custom_flags(FILE_FLAG_BACKUP_SEMANTICS);
    options.open(dir).map(drop)
}

/// A new file inherits the access list of the state directory.
pub(crate) fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true);
    options
}

pub(crate) fn create_file(path: &Path, _: u32) -> io::Result<File> {
    File::create_new(path)
}

pub(crate) fn create_dir(path: &Path, _: u32) -> io::Result<()> {
    fs::create_dir(path)
}

/// Fails, since a link needs a privilege that most users do not have.
pub(crate) fn create_link(_: &[u8], _: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn set_executable(_: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn is_executable(_: &Metadata) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_from_another_device_is_no_path_stream_or_device() {
        let names = [r"..\a: b.md", "a/b", "nul.txt", "end.", "Größe 1.txt"];
        assert_eq!(names.map(fit_name), [".._a_ b.md", "a_b", "nul_txt_", "end__", "Größe 1.txt"]);
    }

    #[test]
    fn the_shell_takes_a_variable_as_one_word_and_as_text() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("a & b (1)!.txt"), dir.path().join("c ^ d.txt"));
        fs::write(&from, "text").unwrap();
        for line in ["copy $FROM \"$TO\"", "copy \"%FROM%\" %TO%"] {
            shell_with(line, &[("FROM", from.clone()), ("TO", to.clone())]).output().unwrap();
            assert_eq!(fs::read_to_string(&to).unwrap(), "text", "{line}");
            fs::remove_file(&to).unwrap();
        }
    }
}
