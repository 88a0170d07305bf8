//! Lists the objects in a directory: `list_objects /media/disk/backup`.

use cs_objects::{Client, Failure, Pace, Place, Reply, Request};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let client = Client::new(&Place::new(std::env::args().nth(1).unwrap_or_default()))?;
    let pace = Pace::default();
    let Reply::Folders(folders) = client.run(Request::Folders, &pace).await? else { return Ok(()) };
    for folder in folders {
        let list = Request::List { prefix: format!("{folder}/"), versions: false };
        if let Reply::List { entries, .. } = client.run(list, &pace).await? {
            entries.iter().for_each(|entry| println!("{:>12} {}", entry.size, entry.name));
        }
    }
    Ok(())
}
