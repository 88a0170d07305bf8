//! Shows a notification on the desktop, through a program that the system has.
//!
//! Title and text are arguments or variables, and never a part of a script.

use std::env::var_os;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

/// With a value in this variable, a node shows nothing on the desktop.
pub(crate) const OFF_VARIABLE: &str = "COSYNC_NO_DESKTOP";

/// The name and the interface of the Desktop Notifications Specification, and its object.
const SERVICE: &str = "org.freedesktop.Notifications";
const OBJECT: &str = "/org/freedesktop/Notifications";

const ICON: &str = "dialog-warning";

/// A `notify-send` that is missing, or too old for actions, has failed within this time.
const REFUSAL_LIMIT: Duration = Duration::from_secs(5);

/// Windows shows toasts only for programs of the Start menu, so this uses the ID of PowerShell.
const TOAST: &str = "$ErrorActionPreference = 'Stop'; \
    $toasts = [Windows.UI.Notifications.ToastNotificationManager, Windows.UI.Notifications, ContentType = WindowsRuntime]; \
    $xml = $toasts::GetTemplateContent([Windows.UI.Notifications.ToastTemplateType]::ToastText02); \
    $xml.SelectSingleNode('//text[1]').InnerText = $env:COSYNC_TITLE; \
    $xml.SelectSingleNode('//text[2]').InnerText = $env:COSYNC_TEXT; \
    $id = '{1AC14E77-02E7-4E5D-B744-2EB1AE5198B7}\\WindowsPowerShell\\v1.0\\powershell.exe'; \
    $toasts::CreateToastNotifier($id).Show([Windows.UI.Notifications.ToastNotification]::new($xml))";

/// The desktop of this user.
pub(crate) enum Desktop {
    /// The address of a session of D-Bus.
    Bus(OsString),
    MacOs,
    Windows,
}

impl Desktop {
    pub(crate) fn find() -> Option<Self> {
        let variable = |name| var_os(name).filter(|value| !value.is_empty());
        let usual = || {
            let socket = Path::new(&variable("XDG_RUNTIME_DIR")?).join("bus");
            socket.exists().then(|| format!("unix:path={}", socket.display()).into())
        };
        match std::env::consts::OS {
            _ if variable(OFF_VARIABLE).is_some() => None,
            "windows" => Some(Self::Windows),
            "macos" => Some(Self::MacOs),
            _ => variable("DBUS_SESSION_BUS_ADDRESS").or_else(usual).map(Self::Bus),
        }
    }

    /// Whether a program shows notifications now. A service may start before the user logs in.
    pub(crate) async fn is_ready(&self) -> bool {
        let Self::Bus(bus) = self else { return true };
        call(bus, "GetCapabilities", &[], &[]).await.is_ok()
    }

    /// Shows a notification that can be clicked, if the desktop and its `notify-send` can do that. The result
    /// tells whether it was clicked, once it is gone.
    pub(crate) async fn show_with_action(
        &self,
        title: &str,
        text: &str,
    ) -> Option<impl Future<Output = bool> + use<>> {
        let Self::Bus(bus) = self else { return None };
        let abilities =
            call(bus, "GetCapabilities", &[], &[]).await.ok().filter(|it| it.contains("actions"))?;
        // The desktop sends the click to the connection that has asked, so a program must stay connected.
        let mut command = Command::new("notify-send");
        command.args(["--app-name=cosync", "--icon", ICON, "--action=default=Open", "--", title]);
        command
            .arg(as_body(text, Some(&abilities)).replace('\\', r"\\"))
            .env("DBUS_SESSION_BUS_ADDRESS", bus);
        let mut ended = Box::pin(async move { output(&mut command).await });
        let early = match tokio::time::timeout(REFUSAL_LIMIT, &mut ended).await {
            Ok(ended) => Some(ended.ok()?),
            Err(_) => None,
        };
        Some(async move {
            let action = if let Some(action) = early { action } else { ended.await.unwrap_or_default() };
            action.trim() == "default"
        })
    }

    /// Returns the variables that lead to the screen. A service that began before the login lacks them.
    pub(crate) async fn screen() -> Vec<(String, String)> {
        const NAMES: [&str; 4] = ["DISPLAY", "WAYLAND_DISPLAY", "XAUTHORITY", "XDG_CURRENT_DESKTOP"];
        let all =
            output(Command::new("systemctl").args(["--user", "show-environment"])).await.unwrap_or_default();
        let lacking = all.lines().filter_map(|line| line.split_once('='));
        let lacking = lacking.filter(|(name, _)| NAMES.contains(name) && var_os(name).is_none());
        lacking.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Shows a notification. The title must not begin with `-`.
    pub(crate) async fn show(&self, title: &str, text: &str) -> io::Result<()> {
        let shown = match self {
            Self::Bus(bus) => notify(bus, title, text).await,
            Self::MacOs => {
                let line = "display notification (item 2 of argv) with title (item 1 of argv)";
                let script = ["-e", "on run argv", "-e", line, "-e", "end run"];
                output(Command::new("/usr/bin/osascript").args(script).args([title, text])).await
            }
            Self::Windows => {
                let root = var_os("SystemRoot").unwrap_or_else(|| r"C:\Windows".into());
                let mut shell =
                    Command::new(Path::new(&root).join(r"System32\WindowsPowerShell\v1.0\powershell.exe"));
                // It must not open a window.
                super::detach(&mut shell);
                shell.args(["-NoProfile", "-NonInteractive", "-Command", TOAST]);
                output(shell.env("COSYNC_TITLE", title).env("COSYNC_TEXT", text)).await
            }
        };
        shown.map(drop)
    }
}

/// Escapes a text, unless the desktop is known to show no markup.
fn as_body(text: &str, abilities: Option<&str>) -> String {
    match abilities {
        Some(abilities) if !abilities.contains("body-markup") => text.to_owned(),
        _ => text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
    }
}

async fn notify(bus: &OsString, title: &str, text: &str) -> io::Result<String> {
    let text = as_body(text, call(bus, "GetCapabilities", &[], &[]).await.ok().as_deref());
    let quoted = |text: &str| format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"));
    let plain = ["susssasa{sv}i", "cosync", "0", ICON, title, &text, "0", "0", "-1"];
    let typed = [
        "'cosync'",
        "uint32 0",
        &quoted(ICON),
        &quoted(title),
        &quoted(&text),
        "@as []",
        "@a{sv} {}",
        "int32 -1",
    ];
    call(bus, "Notify", &plain, &typed).await
}

/// Calls a method by `busctl` of systemd, or else by `gdbus` of GLib. Each has its own form of arguments.
async fn call(bus: &OsString, method: &str, for_busctl: &[&str], for_gdbus: &[&str]) -> io::Result<String> {
    let [mut busctl, mut gdbus] = ["busctl", "gdbus"].map(Command::new);
    busctl.args(["--user", "--", "call", SERVICE, OBJECT, SERVICE, method]).args(for_busctl);
    gdbus.args(["call", "--session", "-d", SERVICE, "-o", OBJECT, "-m", &format!("{SERVICE}.{method}")]);
    gdbus.args(for_gdbus);
    for mut command in [busctl, gdbus] {
        match output(command.env("DBUS_SESSION_BUS_ADDRESS", bus)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            answer => return answer,
        }
    }
    Err(io::Error::other("neither busctl nor gdbus is installed"))
}

async fn output(command: &mut Command) -> io::Result<String> {
    // busctl would report its exit to systemd in the name of this service.
    let done = command.env_remove("NOTIFY_SOCKET").stdin(Stdio::null()).kill_on_drop(true).output().await?;
    match done.status.success() {
        true => Ok(String::from_utf8_lossy(&done.stdout).into_owned()),
        false => Err(io::Error::other(String::from_utf8_lossy(&done.stderr).trim())),
    }
}
