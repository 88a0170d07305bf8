//! A bootstrap node with a relay. Run it on a host with a public address, and give its ticket to
//! `Builder::bootstrap`. Its argument is the file of its key, which it creates at the first start.

use std::fs;
use std::io::Write;

use cs_net::{Net, SecretKey, generate_key};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let path = std::env::args().nth(1).ok_or("usage: bootstrap KEY_FILE")?;
    if !fs::exists(&path)? {
        let mut options = fs::OpenOptions::new();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        options.write(true).create_new(true).open(&path)?.write_all(&*generate_key()?.to_bytes())?;
    }
    let key = SecretKey::from_bytes(fs::read(&path)?.as_slice().try_into()?);
    let net = Net::builder().key(key).address("[::]:4780".parse()?).relay().bind().await?;
    println!("{}", net.ticket());
    std::future::pending().await
}
