//! *Habits*: commands that people know from other programs, with the cosync command to use instead.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use cs_proto::api::{Problem, ProblemCode};

const REMOVAL: &str =
    "`cosync rm PATH` deletes a file on all devices. `cosync leave` removes a space from this device.";

/// Commands that remove or stop something. They are never suggested for a misspelled command.
const HARMFUL: &[&str] = &["purge", "rm", "leave", "unshare", "free", "revoke", "revert", "skip", "down"];

/// The habits with their advice. They are not aliases, since each could mean several things here or
/// has a better replacement.
const HABITS: &[(&str, &str)] = &[
    ("delete", REMOVAL),
    ("remove", REMOVAL),
    ("unpause", "`cosync resume` syncs again."),
    ("unjoin", "`cosync leave` ends the space on this device. The files stay."),
    ("unmount", "`umount DIR` ends a mount, and so does Ctrl-C where `cosync mount` runs."),
    ("umount", "`umount DIR` ends a mount, and so does Ctrl-C where `cosync mount` runs."),
    ("unpair", "`cosync revoke DEVICE` takes its rights in a space. `cosync device remove` is for your own."),
    ("unname", "`cosync name DEVICE` without a name removes the name that you gave."),
    ("untrust", "`cosync trust --withdraw DEVICE` takes your confirmation back."),
    ("uninvite", "`cosync invitations --withdraw CODE` withdraws an invitation."),
    ("connect", "Devices connect by themselves while cosync runs. `cosync net` shows how."),
    ("send", "`cosync share DIR` shares a folder. Files in it are sent as long as cosync runs."),
    ("receive", "`cosync join CODE DIR`, with the code that `cosync invite` prints on the other device."),
    ("scan", "Changes are found by themselves while cosync runs. `cosync status` shows the progress."),
    ("rescan", "Changes are found by themselves while cosync runs. `cosync status` shows the progress."),
    ("spaces", "`cosync status` lists the spaces."),
    ("folders", "`cosync status` lists the folders."),
    ("versions", "`cosync log PATH` lists the versions of a file."),
    ("upgrade", "Install the new version over this one, then `cosync down` and `cosync up --detach`."),
    ("restart", "`cosync down`, then `cosync up --detach`."),
    ("undo", "`cosync restore PATH` undoes the last change of a file, on all devices."),
    ("sync", "Folders are synced as long as cosync runs: `cosync up`. `cosync status` shows the progress."),
    ("push", "Changes are sent as long as cosync runs: `cosync up`."),
    ("pull", "Changes are received as long as cosync runs: `cosync up`."),
    ("clone", "`cosync join CODE DIR`, with the code that `cosync invite` prints on the other device."),
    ("version", "`cosync --version`"),
    ("list", "`cosync ls` lists the files, `cosync status` the spaces, and `cosync who` the devices."),
    ("devices", "`cosync who` lists the devices of a space, and `cosync device` those that are yours."),
    ("info", "`cosync status` shows this device and its spaces."),
    ("quit", "`cosync down` stops cosync."),
    ("exit", "`cosync down` stops cosync."),
    ("init", "`cosync share DIR` shares a folder."),
    ("pair", "`cosync share DIR` here prints a code. `cosync join CODE DIR` uses it on the other device."),
    (
        "show",
        "`cosync conflicts show PATH` compares the versions of a conflict. `cosync cat PATH` prints a file.",
    ),
    ("resolve", "`cosync conflicts resolve PATH --keep mine|theirs` decides a conflict."),
    ("mv", "Move files in the folder itself. `cosync move DIR` moves the whole folder."),
    ("unignore", "`cosync ignore --remove PATTERN` syncs such files again."),
];

/// Returns what to use instead of an unknown command. `None` for any other mistake on the command
/// line.
pub(crate) fn advice(error: &clap::Error) -> Option<Problem> {
    let (ErrorKind::InvalidSubcommand, Some(ContextValue::String(typed))) =
        (error.kind(), error.get(ContextKind::InvalidSubcommand))
    else {
        return None;
    };
    let (_, advice) = HABITS.iter().find(|(habit, _)| habit == typed)?;
    Some(Problem::new(ProblemCode::Usage, format!("There is no command `{typed}`."), *advice))
}

/// Removes harmful commands from the suggestions in an error.
pub(crate) fn without_harm(error: &mut clap::Error) {
    let kind = ContextKind::SuggestedSubcommand;
    let is_safe = |name: &String| !HARMFUL.contains(&name.as_str());
    let tip = match error.get(kind) {
        Some(ContextValue::String(name)) => Some(name.clone()).into_iter().filter(is_safe).collect(),
        Some(ContextValue::Strings(names)) => names.iter().filter(|name| is_safe(name)).cloned().collect(),
        _ => return,
    };
    let tip: Vec<String> = tip;
    match tip.is_empty() {
        true => drop(error.remove(kind)),
        false => drop(error.insert(kind, ContextValue::Strings(tip))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::args::Args;
    use clap::Parser;

    #[test]
    fn commands_of_other_programs_get_advice_and_no_harmful_suggestion() {
        for (habit, advised) in HABITS {
            let error = Args::try_parse_from(["cosync", *habit, "x"]).expect_err(habit);
            assert_eq!(advice(&error).unwrap().hint, *advised);
        }
        assert_eq!(advice(&Args::try_parse_from(["cosync", "frobnicate"]).unwrap_err()), None);
        for (typed, harmful) in [("purg", "purge"), ("leav", "leave"), ("forget", "purge")] {
            let mut error = Args::try_parse_from(["cosync", typed]).unwrap_err();
            without_harm(&mut error);
            assert!(!error.to_string().contains(&format!("'{harmful}'")), "{error}");
        }
        let mut error = Args::try_parse_from(["cosync", "statu"]).unwrap_err();
        without_harm(&mut error);
        assert!(error.to_string().contains("'status'"), "{error}");
        assert_eq!(advice(&Args::try_parse_from(["cosync", "share"]).unwrap_err()), None);
    }
}
