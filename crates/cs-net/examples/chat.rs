//! A chat. Start it without arguments, and pass the ticket that it prints to the others.

use cs_net::{Net, Ticket};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let friend: Option<Ticket> = std::env::args().nth(1).map(|text| text.parse()).transpose()?;
    let mut builder = Net::builder();
    // Only needed if the first node is behind a NAT: a node that everybody can reach.
    if let Ok(server) = std::env::var("BOOTSTRAP") {
        builder = builder.bootstrap(server.parse()?);
    }
    let net = builder.bind().await?;
    println!("others join with {}", net.ticket());

    let mut room = net.topic("chat/1", friend)?;
    let (typed, mut lines) = tokio::sync::mpsc::channel(1);
    std::thread::spawn(move || std::io::stdin().lines().all(|line| typed.blocking_send(line).is_ok()));
    loop {
        tokio::select! {
            line = lines.recv() => match line {
                Some(line) => room.send(line?).await?,
                None => break,
            },
            Some(message) = room.recv() => {
                println!("{}: {}", message.from.short(), String::from_utf8_lossy(&message.bytes));
            }
        }
    }
    Ok(net.close().await?)
}
