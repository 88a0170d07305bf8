//! Requests about the policies of a space. Managers sign them for paths, and all members follow
//! them.

use std::collections::BTreeSet;

use cs_folder::RelPath;
use cs_identity::BlindPath;
use cs_identity::control::{Action, Policy, Redundancy};
use cs_proto::api::{PathPolicy, Problem, ProblemCode, Reply};

use crate::base::answer::{Answer, done, rel_path};
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::files::merging::Rule;
use crate::files::tree::Tree;
use crate::node::commands::conflicts;
use crate::replica::Replica;
use crate::replica::prune_list::LEAST_DAYS;
use crate::space::spaces::Spaces;

/// The most shards of one segment.
const MAX_SHARDS: u16 = 64;

const FOR_EVER: &str = "forever";

const SHORTENED: &str = "Versions of files that were replaced before that time are removed from the history. \
                         Files in an older copy of the folder then count as new ones. Devices that \
                         run the first release of cosync cannot join any more.";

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
    Ok(Reply::Policies {
        policies: known_policies(&space.replica, &space.tree).into_iter().chain(merging).collect(),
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
            let days = retention_days(value)?;
            Box::new(move |policy| policy.retention_days = Some(days))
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
        "retention" if retention_days(value)? > 0 => {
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
        let time = |days| if days == 0 { FOR_EVER.to_owned() } else { format!("{days}d") };
        say("retention", policy.retention_days.map(time));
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

/// Reads a retention time such as `90d` or `1y`. Returns 0 for `forever`.
fn retention_days(text: &str) -> Result<u32, Problem> {
    if text.replace(' ', "").eq_ignore_ascii_case(FOR_EVER) {
        return Ok(0);
    }
    let time = humantime::parse_duration(&text.trim().to_lowercase()).ok();
    let days = time.and_then(|time| u32::try_from(time.as_secs() / (24 * 60 * 60)).ok());
    days.filter(|days| *days >= LEAST_DAYS).ok_or_else(|| {
        Problem::new(
            ProblemCode::Usage,
            format!("`{text}` is not a time of at least {LEAST_DAYS} days."),
            "Give a time such as `90d`, `6months` or `1y`, or `forever`.",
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
    fn a_retention_time_has_at_least_30_days_or_no_end() {
        let read =
            ["90d", "1 Year", "forever", "For ever", "29d", "90", "0", ""].map(|it| retention_days(it).ok());
        assert_eq!(read, [Some(90), Some(365), Some(0), Some(0), None, None, None, None]);
    }

    #[test]
    fn a_redundancy_is_read_as_data_and_parity_shards() {
        assert_eq!(redundancy("4+2").unwrap(), Redundancy { data: 4, parity: 2 });
        assert_eq!(redundancy(" 1 + 1 ").unwrap(), Redundancy { data: 1, parity: 1 });
        for wrong in ["", "4", "4+0", "0+2", "60+5", "-1+2", "4+2+1", "70000+1"] {
            assert_eq!(redundancy(wrong).unwrap_err().code, ProblemCode::Usage, "{wrong}");
        }
    }
}
