//! The local API on a named pipe of Windows ("Named Pipe Security and Access Rights").
//!
//! All users of a machine share the names of pipes. So the node creates its pipe only if the name is
//! free, and lets only its own user open it. A client checks the owner before it sends anything.

use std::io;
use std::os::windows::io::AsHandle;
use std::path::Path;
use std::time::Duration;

use cs_folder::system::User;
pub(crate) use tokio::net::windows::named_pipe::NamedPipeClient as Stream;
use tokio::net::windows::named_pipe::{ClientOptions, NamedPipeServer, ServerOptions};
use tokio::time::{Instant, sleep};
use windows_sys::Win32::Foundation::ERROR_PIPE_BUSY;

use crate::Handle;

/// The file in the state directory from which other programs read the name of the pipe.
pub(crate) const SOCKET: &str = "api.pipe";

/// A pipe has no queue. It is busy from the moment that a client connects until the node has opened
/// another instance. A client tries again at this interval, up to the limit.
const BUSY_RETRY: Duration = Duration::from_millis(5);
const BUSY_LIMIT: Duration = Duration::from_secs(30);

/// The pipe of a node.
#[derive(Debug)]
pub struct Listener {
    name: String,
    user: User,
    /// The instance for the next client. One always exists, so no other user can take the name.
    next: NamedPipeServer,
}

/// Listens on the pipe of the directory of `path`, and writes the name of the pipe to `path`.
///
/// # Errors
/// Errors of the file system; `AddrInUse` if another program has a pipe of that name.
pub fn listen(path: &Path) -> io::Result<Listener> {
    let (name, user) = (name_of(path)?, User::current()?);
    let first = create(&user, ServerOptions::new().first_pipe_instance(true), &name);
    let next = first.map_err(|error| match error.kind() {
        io::ErrorKind::PermissionDenied => {
            io::Error::new(io::ErrorKind::AddrInUse, format!("another program has its pipe {name}"))
        }
        _ => error,
    })?;
    // cosync itself does not read the file, so it also starts on a full disk.
    let _ = std::fs::write(path, &name);
    Ok(Listener { name, user, next })
}

/// Creates an instance of a pipe that only this user may open. It refuses other machines.
#[allow(unsafe_code, reason = "tokio takes the rights of a pipe only as a pointer")]
fn create(user: &User, options: &ServerOptions, name: &str) -> io::Result<NamedPipeServer> {
    // SAFETY: the attributes are valid during the call.
    user.with_attributes(|rights| unsafe { options.create_with_security_attributes_raw(name, rights) })
}

/// Serves the API until the task is dropped.
pub async fn serve(listener: Listener, node: Handle) {
    crate::http::serve_on(listener, node).await;
}

pub(crate) async fn accept(listener: &mut Listener) -> io::Result<NamedPipeServer> {
    let connected = listener.next.connect().await;
    let next = create(&listener.user, &ServerOptions::new(), &listener.name)?;
    let pipe = std::mem::replace(&mut listener.next, next);
    connected.map(|()| pipe)
}

pub(crate) async fn connect(path: &Path) -> io::Result<Stream> {
    connect_as(&User::current()?, &name_of(path)?).await
}

async fn connect_as(user: &User, name: &str) -> io::Result<Stream> {
    let give_up_at = Instant::now() + BUSY_LIMIT;
    let pipe = loop {
        // With these options, the server cannot act in the name of this user.
        match ClientOptions::new().open(name) {
            Err(error) if error.raw_os_error() == Some(ERROR_PIPE_BUSY.cast_signed()) => {
                if Instant::now() >= give_up_at {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                sleep(BUSY_RETRY).await;
            }
            opened => break opened?,
        }
    };
    if user.owns(pipe.as_handle())? { Ok(pipe) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}

/// Returns the name of a pipe. It is the same for each way to write the path of the directory.
fn name_of(path: &Path) -> io::Result<String> {
    let dir = path.parent().unwrap_or(path);
    // Some drivers of virtual disks cannot resolve a path.
    let dir = dir.canonicalize().or_else(|_| std::path::absolute(dir))?;
    let hash = blake3::hash(dir.to_string_lossy().to_lowercase().as_bytes()).to_hex();
    Ok(format!(r"\\.\pipe\cosync-{}", &hash[..32]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_finds_the_pipe_by_any_spelling_and_refuses_that_of_another_user() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(SOCKET);
        let mut listener = listen(&path).unwrap();
        let shouted = path.to_str().unwrap().to_uppercase().replace('\\', "/");
        connect(Path::new(&shouted)).await.unwrap();
        let _ = accept(&mut listener).await;
        let name = std::fs::read_to_string(path).unwrap();
        let refused = connect_as(&User::local_system(), &name).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::PermissionDenied);
    }
}
