//! Own certificates, and proxies.

use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::{env, fs, thread};

use cs_objects::{Client, Credentials, Failure, Place, Reply};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use tempfile::NamedTempFile;
use tokio_rustls::rustls::{self, ServerConfig, ServerConnection, StreamOwned};

use crate::scripted::{answer, read_request};
use crate::{put, run};

/// Starts a server whose certificate is its own authority, and returns that too. `greet` runs before TLS.
fn server(name: &str, last_year: i32, greet: fn(&mut TcpStream)) -> (SocketAddr, String) {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap();
    #[allow(deprecated, reason = "the workspace has no other library than ring")]
    let config = ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config =
        config.with_single_cert(vec![certificate.der().clone()], key.serialize_der().try_into().unwrap());
    let config = Arc::new(config.unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            greet(&mut stream);
            let mut stream = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream);
            if !read_request(&mut stream).is_empty() {
                stream.write_all(answer(200, "etag: x", "").as_bytes()).unwrap();
            }
        }
    });
    (addr, certificate.pem())
}

fn client(server: &str, bundle: Option<&NamedTempFile>) -> Client {
    let mut place = Place::new("s3://bucket");
    place.endpoint = Some(format!("https://{server}"));
    place.credentials = Some(Credentials::new("key", "secret"));
    place.ca_bundle = bundle.map(|it| it.path().display().to_string());
    Client::new(&place).unwrap()
}

/// Runs the present test again in a process with these variables, and without the proxy of this machine.
fn run_as_child(variables: &[(&str, &str)]) {
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", thread::current().name().unwrap()]).env("IS_CHILD", "1");
    child.envs(["ALL_PROXY", "HTTPS_PROXY", "NO_PROXY"].map(|name| (name, "")));
    let said = String::from_utf8(child.envs(variables.to_vec()).output().unwrap().stdout).unwrap();
    assert!(said.contains("1 passed"), "{said}");
}

#[tokio::test]
async fn an_own_certificate_works_once_it_is_trusted_if_name_and_date_fit() {
    if env::var_os("IS_CHILD").is_none() {
        return run_as_child(&[]);
    }
    let bundle = NamedTempFile::new().unwrap();
    for (name, last_year, result) in [
        ("127.0.0.1", 2001, Err(Failure::Certificate)),
        ("127.0.0.1", 3000, Ok(Reply::Done)),
        ("other.test", 3000, Err(Failure::Certificate)),
    ] {
        let (addr, certificate) = server(name, last_year, |_| {});
        let client = client(&addr.to_string(), Some(&bundle));
        assert_eq!(run(&client, put("top/a")).await, Err(Failure::Certificate));
        fs::write(&bundle, certificate).unwrap();
        assert_eq!(run(&client, put("top/a")).await, result, "{name} until {last_year}");
    }
}

#[tokio::test]
async fn the_proxy_and_the_certificates_of_the_environment_are_used() {
    if env::var_os("IS_CHILD").is_some() {
        let server = env::var("SERVER").unwrap();
        return assert_eq!(run(&client(&server, None), put("top/a")).await, Ok(Reply::Done));
    }
    // It is both proxy and server, and begins TLS only in a tunnel.
    let (addr, certificate) = server("127.0.0.1", 3000, |stream| {
        let head = read_request(&mut *stream);
        assert!(head.starts_with("CONNECT 127.0.0.1:") && head.contains("Basic YTpi"), "{head}");
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
    });
    let bundle = NamedTempFile::new().unwrap();
    fs::write(&bundle, certificate).unwrap();
    run_as_child(&[
        ("SERVER", &addr.to_string()),
        ("HTTPS_PROXY", &format!("http://a:b@{addr}")),
        ("SSL_CERT_FILE", bundle.path().to_str().unwrap()),
    ]);
}
