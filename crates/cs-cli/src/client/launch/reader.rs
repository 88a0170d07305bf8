//! Starts a reader of backups: a node in memory that has a recovery key, and changes nothing (NODE-127).

use cs_daemon::{Driver, Options};
use cs_identity::SecretKey;
use cs_proto::api::Problem;

use crate::client::Client;
use crate::client::launch::options::{self, Node};
use crate::client::launch::problems;
use crate::system;

/// Returns a client whose requests the reader answers. It finds keepers by the settings of this device.
pub(crate) async fn start(client: &Client, node: &Node, secret: SecretKey) -> Result<Client, Problem> {
    system::allow_many_files();
    let mut options = Options {
        is_bootstrap: false,
        is_hub: false,
        no_port_mapping: true,
        ..options::of(client, node).await?
    };
    // The node of this device may have the port.
    options.listen.iter_mut().for_each(|addr| addr.set_port(0));
    let started = Driver::for_reading(secret, options).await;
    let (driver, handle) = started.map_err(|error| problems::problem_of(client, &error))?;
    driver.set_turn_servers(options::turn_servers(client, node)?);
    tokio::spawn(driver.run());
    let reader = Some(cs_client::Node::of_driver(&client.home, handle));
    Ok(Client { home: client.home.clone(), out: client.out, reader })
}
