//! Requests about the policies of a space. Managers sign them for paths, and all members follow
//! them.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use cs_folder::RelPath;
use cs_identity::BlindPath;
use cs_identity::control::{Action, Policy, Redundancy};
use cs_proto::api::{PathPolicy, Problem, ProblemCode, Reply, Retention};

use crate::base::answer::{Answer, done, rel_path};
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::files::merging::Rule;
use crate::files::tree::Tree;
use crate::history::retention::{state_in, stated_in};
use crate::node::commands::conflicts;
use crate::replica::Replica;
use crate::space::spaces::Spaces;

/// The most shards of one segment.
const MAX_SHARDS: u16 = 64;

const SHORTENED: &str = "Keepers keep the content of old versions that long, and so do devices with enough disk space. \
                         Then these versions leave the history, and in an older copy of the folder they count as \
                         new files. Devices that run the first release of cosync cannot join any more.";

/// Returns all policies of a space, for `policy`.
pub(crate) fn policies(cx: &Context, spaces: &mut Spaces, named: Option<&str>) -> Answer {
    let id = spaces.find(named)?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    let merge = |(path, rule): (String, Rule)| PathPolicy {
        path,
        name: "merge".to_owned(),
        value: rule.word().to_owned(),
    };
    space.read_rules(cx);
    let merging = space.merging.rules().iter().map(merge);
    let moment = |(name, unix_ms): (&String, &u64)| {
        let time = humantime::format_rfc3339_seconds(
            UNIX_EPOCH + Duration::from_millis(*unix_ms.min(&cx.unix_ms())),
        );
        PathPolicy { path: String::new(), name: "moment".to_owned(), value: format!("{name} {time}") }
    };
    let others = merging.chain(space.merging.rules().moments.iter().map(moment));
    Ok(Reply::Policies {
        policies: known_policies(&space.replica, &space.tree).into_iter().chain(others).collect(),
    })
}

/// Sets a policy, for `policy set`.
pub(crate) fn set_policy(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    name: &str,
    value: &str,
    path: Option<String>,
) -> Answer {
    if name == "merge" {
        return conflicts::set_merge_rule(cx, spaces, named, value, path.as_deref());
    }
    let id = spaces.find(named)?;
    let path = path.map(rel_path).transpose()?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    let change: Box<dyn FnOnce(&mut Policy)> = match name {
        "redundancy" => {
            let redundancy = redundancy(value)?;
            Box::new(move |policy| policy.redundancy = Some(redundancy))
        }
        "history" => {
            let given = yes_or_no(value)?;
            Box::new(move |policy| policy.history_for_newcomers = Some(given))
        }
        "retention" => {
            let retention = retention(value)?;
            Box::new(move |policy| state_in(policy, retention))
        }
        _ => {
            let what = format!("There is no policy called `{name}`.");
            return Err(Problem::new(
                ProblemCode::Usage,
                what,
                "There are `redundancy`, `retention`, `history` and `merge`.",
            ));
        }
    };
    space.state(cx, changed_policy(&space.replica, path.as_ref(), change)?)?;
    space.keepers.renew_now(cx, &space.id);
    let of = path.map_or_else(|| "the space".to_owned(), |path| format!("`{}`", show(&path)));
    let notices = match name {
        "redundancy" => vec![space.keepers.too_few_keepers_notice(&space.replica.members)],
        "retention" if retention(value)?.longest() < u32::MAX => {
            // The issuer is admitted now. If this device is restored later, and has forgotten
            // other statements, admitting it by itself would be a fork.
            let _ = space.issuer(cx);
            vec![Some(SHORTENED.to_owned()), space.pruning_view().notice(cx)]
        }
        _ => Vec::new(),
    };
    let notice: String = notices.into_iter().flatten().map(|notice| format!(" {notice}")).collect();
    done(format!("The {name} of {of} is {value} from now on.{notice}"))
}

/// Returns the statement that changes the policy of a path and everything below it.
fn changed_policy(
    replica: &Replica,
    path: Option<&RelPath>,
    change: impl FnOnce(&mut Policy),
) -> Result<Action, Fault> {
    let prefix = replica.blind_or_root(path)?;
    let mut policy = replica.members.stated_policies().remove(&prefix).unwrap_or_default();
    change(&mut policy);
    let mut body = Vec::new();
    policy.encode(&mut body);
    Ok(Action::Policy { prefix, body })
}

/// Returns the policies of the space, and of the paths that this device knows.
fn known_policies(replica: &Replica, tree: &Tree) -> Vec<PathPolicy> {
    let (stated, mut policies) = (replica.members.stated_policies(), Vec::new());
    let mut paths = BTreeSet::from([None]);
    // Most spaces have policies only for the whole, and need no walk through their paths.
    let has_parts = stated.keys().any(|prefix| *prefix != BlindPath::root());
    for (path, _) in tree.iter().take_while(|_| has_parts) {
        paths.extend(path.ancestors().map(Some));
        paths.insert(Some(path));
    }
    for path in paths {
        let Ok(prefix) = replica.blind_or_root(path.as_ref()) else { continue };
        let Some(policy) = stated.get(&prefix) else { continue };
        let path = path.as_ref().map(show).unwrap_or_default();
        let mut say = |name: &str, value: Option<String>| {
            let row = |value| PathPolicy { path: path.clone(), name: name.to_owned(), value };
            policies.extend(value.map(row));
        };
        say("redundancy", policy.redundancy.map(|Redundancy { data, parity }| format!("{data}+{parity}")));
        say("retention", stated_in(policy).map(|it| it.to_string()));
        let word = |yes: bool| if yes { "yes" } else { "no" }.to_owned();
        say("history", policy.history_for_newcomers.map(word));
    }
    policies
}

/// Reads a redundancy such as `4+2`: four shards hold the data, and two more may be lost.
fn redundancy(text: &str) -> Result<Redundancy, Problem> {
    let parts = text
        .split_once('+')
        .and_then(|(data, parity)| Some((data.trim().parse().ok()?, parity.trim().parse().ok()?)));
    match parts {
        Some((data, parity))
            if data > 0 && parity > 0 && parity <= MAX_SHARDS && data <= MAX_SHARDS - parity =>
        {
            Ok(Redundancy { data, parity })
        }
        _ => Err(Problem::new(
            ProblemCode::Usage,
            format!("`{text}` is not a redundancy."),
            "`4+2` spreads each file over 6 keepers, of which any 2 may be lost. `1+1` is two copies.",
        )),
    }
}

fn retention(text: &str) -> Result<Retention, Problem> {
    text.parse().map_err(|_| {
        Problem::new(
            ProblemCode::Usage,
            format!("`{text}` is not a time of at least {} days, or a list of such times.", Retention::LEAST_DAYS),
            "Give `90d`, `1y` or `forever`. A list has only these parts: `30d,daily=90d,monthly=2y,yearly=10y`.",
        )
    })
}

fn yes_or_no(text: &str) -> Result<bool, Problem> {
    match text {
        "yes" => Ok(true),
        "no" => Ok(false),
        _ => Err(Problem::new(
            ProblemCode::Usage,
            format!("`{text}` is neither yes nor no."),
            "Use `yes` or `no`.",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redundancy_is_read_as_data_and_parity_shards() {
        assert_eq!(redundancy("4+2").unwrap(), Redundancy { data: 4, parity: 2 });
        assert_eq!(redundancy(" 1 + 1 ").unwrap(), Redundancy { data: 1, parity: 1 });
        for wrong in ["", "4", "4+0", "0+2", "60+5", "-1+2", "4+2+1", "70000+1"] {
            assert_eq!(redundancy(wrong).unwrap_err().code, ProblemCode::Usage, "{wrong}");
        }
    }
}
