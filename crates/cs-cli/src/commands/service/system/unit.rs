//! The text of a unit for systemd (systemd.service(5)).

use std::ffi::OsStr;
use std::fmt::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use cs_proto::api::ProblemCode;
use data_encoding::HEXLOWER;

/// Another start cannot mend these: a wrong setting, another node, and damaged state.
const LASTING: [ProblemCode; 3] = [ProblemCode::Usage, ProblemCode::NotRunning, ProblemCode::Corrupt];

/// Starts the program that follows it.
const SHELL: &str = r#"/bin/sh -c 'exec "$$0" "$$@"' "#;

/// Returns a unit that runs `program` on a state directory. With `user`, it is a unit of the system
/// that runs as the user with this ID.
pub(super) fn text(program: &Path, home: &Path, user: Option<u32>) -> String {
    let (network, service, target) = match user {
        Some(user) => (
            "Wants=network-online.target\nAfter=network-online.target\n",
            // A hub relays on TCP port 443.
            format!("User={user}\nAmbientCapabilities=CAP_NET_BIND_SERVICE\n"),
            "multi-user",
        ),
        None => ("", String::new(), "default"),
    };
    let lasting = LASTING.map(|code| code.exit_code().to_string()).join(" ");
    format!(
        "[Unit]\n\
         Description=Folders in sync between devices (cosync)\n\
         {network}\n\
         [Service]\n\
         Type=notify\n\
         ExecStart={}{}\
         # Reading a long history can take minutes.\n\
         TimeoutStartSec=infinity\n\
         Restart=on-failure\n\
         RestartSec=5\n\
         RestartPreventExitStatus={lasting}\n\
         {service}\n\
         [Install]\n\
         WantedBy={target}.target\n",
        executable(program),
        arguments(home)
    )
}

/// Returns the end of the command line, by which the unit of a state directory is recognised.
pub(super) fn arguments(home: &Path) -> String {
    format!(" up --home {}\n", quoted(home))
}

/// Returns the program that a unit starts.
pub(super) fn program(text: &str) -> Option<PathBuf> {
    let line = text.lines().rev().find_map(|line| line.strip_prefix("ExecStart="))?;
    let line = line.strip_prefix(SHELL).unwrap_or(line);
    let (mut rest, end) = line.strip_prefix('"').map_or((line.bytes(), b' '), |rest| (rest.bytes(), b'"'));
    let mut path = Vec::new();
    while let Some(byte) = rest.next().filter(|byte| *byte != end) {
        path.push(match byte {
            b'\\' | b'%' | b'$' => match (byte, rest.next()?) {
                (b'\\', b'x') => *HEXLOWER.decode(&[rest.next()?, rest.next()?]).ok()?.first()?,
                (_, escaped) => escaped,
            },
            plain => plain,
        });
    }
    Some(OsStr::from_bytes(&path).into())
}

/// Returns the beginning of the command line. systemd refuses some characters in the path of a
/// program, and takes `$` there as it is. A shell starts such a program.
fn executable(program: &Path) -> String {
    let is_plain =
        program.to_str().is_some_and(|path| !path.contains(|c: char| c.is_control() || "\"'\\$".contains(c)));
    let shell = if is_plain { "" } else { SHELL };
    format!("{shell}{}", quoted(program))
}

/// Quotes a path as one argument (systemd.syntax(7)).
fn quoted(path: &Path) -> String {
    let mut text = String::from('"');
    let escape =
        |text: &mut String, bytes: &[u8]| bytes.iter().for_each(|byte| _ = write!(text, "\\x{byte:02x}"));
    for chunk in path.as_os_str().as_bytes().utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\\' | '"' => text.extend(['\\', c]),
                '%' | '$' => text.extend([c, c]),
                _ if c.is_control() => escape(&mut text, c.encode_utf8(&mut [0; 4]).as_bytes()),
                _ => text.push(c),
            }
        }
        escape(&mut text, chunk.invalid());
    }
    text + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_of_a_unit_is_read_back() {
        for path in [&b"/bin/cosync"[..], b"/100% a/cosync", b"/\"$x\"\\x41/\n\xff"] {
            let path = Path::new(OsStr::from_bytes(path));
            assert_eq!(program(&text(path, Path::new("/home"), None)).as_deref(), Some(path));
        }
        assert_eq!(program("ExecStart=/bin/cosync up"), Some("/bin/cosync".into()));
    }

    #[test]
    fn odd_paths_are_quoted_for_systemd() {
        let command = |program: &str, home: &[u8]| {
            let unit = text(Path::new(program), Path::new(OsStr::from_bytes(home)), None);
            unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).unwrap().to_owned()
        };
        assert_eq!(command("/100% a/cosync", b"/a b/$x\\y"), r#""/100%% a/cosync" up --home "/a b/$$x\\y""#);
        assert_eq!(
            command("/\"me\"/cosync", b"/a\n\xff"),
            r#"/bin/sh -c 'exec "$$0" "$$@"' "/\"me\"/cosync" up --home "/a\x0a\xff""#
        );
    }
}
