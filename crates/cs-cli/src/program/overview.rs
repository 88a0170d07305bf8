//! The short lists of commands.

/// The text of `cosync --help`: the commands of every day.
pub(crate) const HELP: &str = "\
cosync keeps folders and documents in sync between devices, with no server.

Usage: cosync [--home DIR] [--json] COMMAND

Begin:
  share      Share a folder, and print a code for the other device
  join       Join a folder with that code
  invite     Print a code for one more device
  web        Show and control cosync in the browser

Look:
  status     Show whether all is in sync, and what needs you
  log        Show which device changed what
  who        List the devices
  doctor     Explain problems, and what to do about them

Decide and undo:
  conflicts  Decide about files that two devices changed at once
  restore    Bring back a deleted file or an earlier version
  ignore     Leave files out
  revoke     Shut out a device

Back up:
  attach     Keep a backup on a disk, in a bucket or on your server
  device     `cosync device recovery-key` prints the key that opens it
  safe       Check that every file has another copy, and is backed up
  recover    Bring everything back from a backup, with that key

Run:
  up         Start cosync; `cosync down` stops it
  service    Start cosync with the machine

`cosync help COMMAND` explains a command.
`cosync help --all` lists all commands, the exit codes and the variables.
";

/// The text of `cosync` alone: all commands on one screen.
/// Each line begins with a purpose, and commands follow.
pub(crate) const OVERVIEW: &str = "\
cosync keeps folders and documents in sync between devices, with no server.

  See what there is      status  ls  log  cat  diff  who  watch  web
  Get something back     restore  overwrites  revert  recover
  Decide what to keep    conflicts  deletions  ignore  want  skip  policy
  Free space, or delete  free  fetch  mount  rm  purge
  Invite, name, remove   invite  invitations  name  trust  revoke  device
  Add or change a space  accept  rename  move  pause  resume  leave
  Keep it safe           safe  keep  succeed  follow
  Reach other networks   internet  serve  attach
  JSON documents         get  put  set
  Run cosync here        up  down  limit  service  config  id  completions
  Find a fault           doctor  health  logs  net  dht
  See how it works       demo

`cosync help COMMAND` explains a command, `cosync help --all` lists everything.

Begin with a folder on one device, which prints a code for the other:

  cosync share ~/notes
  cosync join XXXXX-XXXXX ~/notes
";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::args::Args;
    use clap::CommandFactory;

    #[test]
    fn every_command_is_on_one_screen() {
        let words: Vec<&str> = OVERVIEW.split_whitespace().collect();
        for command in Args::command().get_subcommands().filter(|command| !command.is_hide_set()) {
            assert!(words.contains(&command.get_name()), "{}", command.get_name());
        }
        // One row is left for the prompt.
        assert!(OVERVIEW.lines().count() < 24 && OVERVIEW.lines().all(|line| line.len() <= 80));
    }
}
