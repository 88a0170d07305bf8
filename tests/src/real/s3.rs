//! Real S3 servers, on the loopback of a network namespace.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::{skipped, until_every};
use crate::internet::Netns;

const START_LIMIT: Duration = Duration::from_secs(120);

const GARAGE: &str = r#"
metadata_dir = "meta"
data_dir = "data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:3901"
rpc_public_addr = "127.0.0.1:3901"
rpc_secret = "1111111111111111111111111111111111111111111111111111111111111111"
[s3_api]
s3_region = "garage"
api_bind_addr = "127.0.0.1:9000"
"#;

/// A running server. It is killed when this is dropped.
#[derive(Debug)]
pub struct S3Server(Child);

impl S3Server {
    /// Its URL within the namespace.
    pub const ENDPOINT: &str = "http://127.0.0.1:9000";
    /// The variables with its only key.
    pub const KEYS: [(&str, &str); 2] = [
        ("AWS_ACCESS_KEY_ID", "GK0123456789abcdef01234567"),
        ("AWS_SECRET_ACCESS_KEY", "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2"),
    ];

    /// Starts SeaweedFS, which has versions and locks. `None` with a report if it is not installed.
    pub fn seaweedfs(netns: &Netns, dir: &Path) -> Option<Self> {
        let line = "weed server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.port=9000 -metricsPort=9001 \
                    -master.volumeSizeLimitMB=1024 -volume.max=100 -volume.minFreeSpace=0";
        netns.enter(|| Self::start(dir, line))
    }

    /// Starts Garage, which has neither, and a region of its own. `None` with a report if it is not installed.
    ///
    /// # Panics
    /// If it cannot be set up.
    pub fn garage(netns: &Netns, dir: &Path) -> Option<Self> {
        fs::write(dir.join("garage.toml"), GARAGE).expect("the directory exists");
        let run = |line: &str| {
            let done =
                command(dir, &format!("garage -c garage.toml {line}")).output().expect("it is installed");
            assert!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
            String::from_utf8_lossy(&done.stdout).into_owned()
        };
        netns.enter(|| {
            let (server, [(_, key), (_, secret)]) =
                (Self::start(dir, "garage -c garage.toml server")?, Self::KEYS);
            run(&format!("layout assign -z here -c 10G {:.16}", run("node id -q")));
            run("layout apply --version 1");
            run(&format!("key import --yes {key} {secret}"));
            run(&format!("key allow --create-bucket {key}"));
            Some(server)
        })
    }

    /// Returns how many requests SeaweedFS has answered. Call it within the namespace.
    ///
    /// # Errors
    /// If the server is another one.
    pub fn requests(&self) -> io::Result<f64> {
        let mut stream = TcpStream::connect("127.0.0.1:9001")?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        let text = io::read_to_string(stream)?;
        let counters = text.lines().filter(|line| line.starts_with("SeaweedFS_s3_request_total"));
        Ok(counters.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }

    fn start(dir: &Path, line: &str) -> Option<Self> {
        let (log, mut command) =
            (File::create(dir.join("server.log")).expect("the directory exists"), command(dir, line));
        let Ok(server) = command.stdout(Stdio::null()).stderr(log).spawn().map(Self) else {
            skipped(&format!(
                "{} is not installed; conda-forge has seaweedfs and garage",
                command.get_program().display()
            ));
            return None;
        };
        let listens = until_every(Duration::from_millis(100), START_LIMIT, || {
            TcpStream::connect("127.0.0.1:9000").ok()
        });
        assert!(listens.is_some(), "the server in {} does not start", dir.display());
        Some(server)
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        // Fails only if it has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn command(dir: &Path, line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).envs(S3Server::KEYS).current_dir(dir).stdin(Stdio::null());
    command
}
