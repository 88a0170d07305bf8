//! Types the README and the guides of the manual into shells on machines in one home network.
//! `two_homes` and `own_server` do the same with the guides that need other networks.

use std::process::Command;

use cs_tests::internet::{Internet, Kind};
use cs_tests::real::skipped;

use crate::lab::Lab;
use crate::shell::{Shell, follow, invitation_in};

const NOTES: &str = "mkdir notes && echo 'a boat' >notes/ideas.md && echo milk >notes/shopping.txt";

fn read(path: &str) -> String {
    std::fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn guide(name: &str) -> String {
    read(&format!("crates/cs-node/manual/{name}.md"))
}

/// Runs a test with a shell for each of these machines.
fn at_home<const N: usize>(names: [&str; N], test: impl FnOnce([&Shell; N])) {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let home = internet.home(Kind::Port, N as u8).unwrap();
    let shells: [Shell; N] = std::array::from_fn(|at| Shell::new(&lab, names[at], &home.hosts()[at]));
    test(shells.each_ref());
}

/// Lets `second` join the folder of `first`, and waits until both have everything.
fn share(first: &Shell, second: &Shell, folder: &str, options: &str) {
    let shared = first.run(&format!("cosync share {folder} --detach {options}"));
    second.run(&format!("cosync join {} {folder} --detach", invitation_in(&shared).unwrap()));
    rest(&[first, second]);
}

/// Waits until each machine has scanned its folder, and another one has all its files.
fn rest(shells: &[&Shell]) {
    for shell in shells {
        shell.until("cosync safe && cosync status", "up to date");
    }
}

#[test]
fn the_commands_of_the_readme_work() {
    // The README has comments in place of prompts, so that its lines can be pasted.
    let readme = read("README.md").replace("XXXXX-XXXXX", "K7Q2M-9XH4T");
    let machine = |line: &str| if line.contains("# on the other device") { "desktop" } else { "laptop" };
    let lines = readme.lines().filter(|line| line.starts_with("cosync "));
    let typed: String = lines.map(|line| format!("{}$ {line}\n", machine(line))).collect();
    at_home(["laptop", "desktop"], |shells @ [laptop, desktop]| {
        laptop.run(NOTES);
        follow(&format!("```console\n{typed}```"), &shells, |_| {});
        desktop.until("cat notes/ideas.md", "a boat");
    });
}

#[test]
fn team() {
    at_home(["lead", "laptop"], |shells @ [lead, laptop]| {
        lead.run(NOTES);
        follow(&guide("team"), &shells, |_| {});
        laptop.until("cat notes/ideas.md", "a boat");
    });
}

#[test]
fn first_sync() {
    at_home(["laptop", "desktop"], |shells| drop(follow(&guide("first-sync"), &shells, |_| {})));
}

#[test]
fn backup_and_recovery_drill() {
    at_home(["laptop", "nas", "spare"], |shells @ [laptop, nas, spare]| {
        laptop.run(&format!("{NOTES} && cosync share notes --detach"));
        let disk = laptop.run("mkdir usb && realpath usb");
        follow(&guide("backup").replace("/media/usb", disk.trim()), &shells, |command| {
            if command.contains("recovery-key") && nas.home.join("backup").exists() {
                laptop.until("cosync who", "nas keeper connected");
            }
        });
        assert_eq!(spare.run("cat drill/ideas.md second-drill/ideas.md"), "a boat\na boat\n");
        assert!(!laptop.run("cosync who").contains("spare"));
        laptop.until("cosync who", "recovery key manage on paper");
    });
}

#[test]
fn undoing_damage() {
    at_home(["laptop", "desktop"], |shells @ [laptop, desktop]| {
        laptop.run(NOTES);
        laptop.run("mkdir notes/diary && for n in $(seq -w 10); do echo day $n >notes/diary/$n.md; done");
        share(laptop, desktop, "notes", "");
        follow(&guide("undo"), &shells, |command| {
            // A person is slower than this test: all earlier changes have arrived by then.
            if ["rm ", "sed ", "cosync overwrites"].iter().any(|start| command.starts_with(start)) {
                rest(&shells);
            } else if command == "cosync deletions restore" {
                desktop.until("cosync deletions | grep -c 'diary/.*md'", "10");
            }
        });
    });
}

#[test]
fn a_lost_device() {
    at_home(["laptop", "desktop", "nas"], |[laptop, desktop, nas]| {
        follow(&guide("first-sync"), &[laptop, desktop], |_| {});
        laptop.run("echo 'a boat' >notes/ideas.md");
        rest(&[laptop, desktop]);
        let invited = laptop.run("cosync invite --keeper");
        nas.run(&format!("cosync keep {} --room 1GB --detach", invitation_in(&invited).unwrap()));
        desktop.until("cosync who", "nas keeper connected");
        laptop.run("cosync down");

        follow(&guide("lost-device"), &[desktop, nas], |_| {});
        desktop.run("echo new >notes/later");
        desktop.until("cosync safe --json", "\"files_kept\":3");
        // Its ID stays that of the person.
        let member = format!("\"node\":\"{}\"", laptop.run("cosync id").trim());
        assert!(!desktop.run("cosync who --json").contains(&member));
        assert!(!desktop.run("cosync device --json").contains(&member));
        assert!(laptop.run("cosync id --json").contains(&member));
    });
}

#[test]
fn a_small_disk() {
    at_home(["desktop", "laptop"], |shells @ [desktop, laptop]| {
        follow(&guide("first-sync"), &shells, |_| {});
        desktop.run("mkdir -p photos/2025 photos/2026 && echo 1 >photos/2025/snow.jpg");
        desktop.run("echo 2 >photos/2026/beach.jpg && cosync share photos --detach");
        follow(&guide("small-disk"), &shells, |_| {});
        laptop.run("test ! -e photos/2025/snow.jpg");
        desktop.run("test -e photos/2025/snow.jpg");
    });
}

#[test]
fn git_databases_and_notes() {
    if ["git", "sqlite3"].iter().any(|program| Command::new(program).arg("--version").output().is_err()) {
        return skipped("git or sqlite3 is not installed");
    }
    at_home(["laptop", "desktop"], |shells @ [laptop, desktop]| {
        for shell in shells {
            shell.run("git config --global user.name A && git config --global user.email a@example.org");
        }
        laptop.run("git init -b main --template= shared/project && echo 'Meet on Monday' >shared/plan.md");
        laptop.run("git -C shared/project commit --allow-empty -m First");
        share(laptop, desktop, "shared", "");
        follow(&guide("git-and-databases"), &shells, |command| {
            if command == "cosync pause" {
                rest(&shells);
            }
        });
        desktop.until("git -C shared/project log --merges --oneline", "Merge");
    });
}

#[test]
fn coming_from_syncthing() {
    at_home(["laptop", "desktop"], |shells @ [laptop, desktop]| {
        follow(&guide("first-sync"), &shells, |_| {});
        for shell in shells {
            shell.run("mkdir -p Sync/.stfolder && echo text >Sync/a && echo diary >Sync/.stignore");
        }
        laptop.run("echo private >Sync/diary");
        follow(&guide("syncthing"), &shells, |_| {});
        assert!(!desktop.run("cosync ls").contains("diary"));
        desktop.until("cosync status -s Sync --json", "\"bytes_received\":0");
    });
}

#[test]
fn upgrading() {
    at_home(["laptop", "desktop"], |shells @ [laptop, desktop]| {
        laptop.run(NOTES);
        share(laptop, desktop, "notes", "");
        follow(&guide("upgrading"), &shells, |_| {});
    });
}

#[test]
fn the_page_for_programs_has_working_requests_and_every_metric() {
    if Command::new("curl").arg("--version").output().is_err() {
        return skipped("curl is not installed");
    }
    at_home(["laptop"], |shells @ [laptop]| {
        let page = guide("programs");
        laptop.run(&format!("{NOTES} && cosync share notes --detach"));
        follow(&page, &shells, |_| {});
        let metrics =
            laptop.run("curl --silent --unix-socket .local/state/cosync/api.sock localhost/metrics");
        assert!(metrics.contains("cosync_files{"), "{metrics}");
        for (name, _) in
            metrics.lines().filter(|line| !line.starts_with('#')).filter_map(|it| it.split_once('{'))
        {
            assert!(page.contains(&format!("`{name}`")), "{name}");
        }
    });
}
