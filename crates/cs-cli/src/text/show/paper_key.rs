//! A new recovery key, as people write it down.

use cs_proto::ticket::{PaperKey, RecoveryKey};

use crate::text::words::count;

/// Returns the numbered groups of the secret. A key of an older node has none.
pub(crate) fn groups(key: &str) -> Vec<String> {
    let secret = key.parse().ok().and_then(|key: RecoveryKey| PaperKey::of(&key.secret));
    (1..).zip(secret.iter().flat_map(PaperKey::groups)).map(|(at, group)| format!("{at} {group}")).collect()
}

pub(super) fn text(spaces: u64, key: &str) -> String {
    let lines: String = groups(key).chunks(4).map(|line| format!("  {}\n", line.join("   "))).collect();
    let secret = match lines.is_empty() {
        true => String::new(),
        false => format!(
            "{lines}\nThat is enough with a keeper's disk or address, or with a keeper on the local network.\n\
             The long form has the addresses too. Print it if you can:\n\n"
        ),
    };
    format!(
        "Write this key down, and do not store it on your devices. It is shown once.\n\
         The key lets anybody read and manage {}.\n\
         It also opens each space that this device creates later.\n\
         When all devices are gone, `cosync recover KEY DIR` gets everything back from keepers:\n\n\
         {secret}  {key}\n",
        count(spaces, "space", "spaces")
    )
}
