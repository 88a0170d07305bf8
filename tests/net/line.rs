//! Real nodes with long delays and lost packets between them. `cargo xtask bench line` measures the
//! speed.

use std::time::Duration;

use cs_proto::api::Access;
use cs_tests::internet::{Internet, Line, Quality};
use cs_tests::real::Setup;

use crate::lab::{Lab, arrives};

#[test]
fn a_folder_arrives_over_a_line_with_long_delays_and_losses() {
    let Some(internet) = Internet::new() else { return };
    let lab = Lab::new();
    let hosts = ["near", "far"].map(|name| internet.public(name, 1));
    let quality = Quality { delay: Duration::from_millis(25), loss_permille: 10, ..Quality::default() };
    let line = internet.line([&hosts[0], &hosts[1]], quality);
    let nodes = [0, 1].map(|end| {
        // The other addresses of these hosts have short delays.
        let listen = format!("{}:0", Line::ENDS[end]);
        let setup = Setup::within(hosts[end].netns().name(), lab.path(["a", "b"][end]));
        setup.with(&["--no-lan", "--listen", &listen]).up().unwrap()
    });
    // Compression only halves this text, so it takes many packets.
    let text: String =
        (0..80_000u32).map(|number| format!("{}\n", blake3::hash(&number.to_le_bytes()))).collect();
    let (from, to) = (lab.folder("from", &[("numbers.txt", &text)]), lab.folder("to", &[]));
    let invited = nodes[0].share(&from, Access::Write).unwrap();
    nodes[1].join(&invited.invitation, &to).unwrap();
    arrives(&to.join("numbers.txt"), &text);
    let (passed, lost) = line.counts();
    println!("{lost} of {} packets were lost", passed + lost);
    assert!(passed > 1000 && lost > 0, "{passed} passed, {lost} were lost");
}
