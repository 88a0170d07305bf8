//! The text of `cosync purge`: what each member has done.

use std::time::Duration;

use cs_proto::api::{Purge, PurgeMember};

use crate::text::words::{exact_span, now_ms, safe, short, table, when};

/// Returns the text of the reply.
pub(crate) fn text(purges: &[Purge]) -> String {
    if purges.is_empty() {
        return "Nothing was purged in this space.\n".to_owned();
    }
    purges.iter().map(purge).collect::<Vec<_>>().join("\n")
}

fn purge(purge: &Purge) -> String {
    let path = if purge.path.is_empty() { "a path that this device does not know" } else { &purge.path };
    let done = purge.members.iter().filter(|member| member.state == "confirmed").count();
    let mut text = format!(
        "{}, purged {}: {done} of {} confirmed.\n",
        safe(path),
        when(purge.unix_ms, now_ms()),
        purge.members.len()
    );
    let row = |member: &PurgeMember| {
        let hold = exact_span(Duration::from_secs(member.hold_s.unwrap_or(0)));
        let holding = format!("keeps the shards for {hold} (`keep --hold`), and then removes them");
        let what = match (member.state.as_str(), member.connected) {
            ("confirmed", _) => "has removed it",
            ("holding", _) => &holding,
            ("unable", _) => "cannot: its version of cosync is too old",
            ("partly", _) => "may still have shards of old versions, until it frees them as unused",
            ("blocked", _) => {
                "keeps it until other files in its shards are stored again: that needs disk space, and the other keepers"
            }
            (_, true) => "is removing it",
            _ => "is away, and removes it when it is back",
        };
        let kind = if member.is_keeper { "keeper" } else { "device" };
        // Devices may have equal names.
        let name = safe(member.name.as_deref().unwrap_or_default());
        vec![format!("  {}", short(&member.node)), name, kind.to_owned(), what.to_owned()]
    };
    text.push_str(&table(&purge.members.iter().map(row).collect::<Vec<_>>()));
    for dir in &purge.unreached {
        text.push_str(&format!(
            "A copy may stay with the guests of `{}`. Run this again on a manager that is connected to them. \
             Their documents cannot be purged.\n",
            safe(dir)
        ));
    }
    if !purge.also_at.is_empty() {
        text.push_str("The same content is or was also at these paths. It stays until you purge them too:\n");
        purge.also_at.iter().for_each(|path| text.push_str(&format!("  {}\n", safe(path))));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_is_named_with_what_it_has_done() {
        let member = |name: &str, state: &str, connected: bool| {
            let (node, is_keeper) = ("abcdef", false);
            serde_json::json!({
                "node": node, "name": name, "is_keeper": is_keeper, "connected": connected, "state": state,
            })
        };
        let members = [
            member("laptop", "confirmed", true),
            member("phone", "waiting", false),
            member("old", "unable", true),
        ];
        let json = serde_json::json!({"path": "secret", "unix_ms": now_ms(), "members": members});
        let text = text(&[serde_json::from_value(json).unwrap()]);
        assert!(text.contains("1 of 3 confirmed"), "{text}");
        assert!(text.contains("is away") && text.contains("too old"), "{text}");
    }
}
