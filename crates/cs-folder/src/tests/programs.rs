//! Files by which git would run a program.

use super::harness::*;
use crate::folder::programs::Programs;
use crate::*;

const OWN: &str = "[core]\n\thooksPath = .husky/_\n[include]\n\tpath = ../team.cfg\n";

fn would_run(at: &str, text: &str) -> bool {
    let vfs = MemVfs::new();
    let files = [
        ("p/.git/config", OWN),
        ("near/.git/config", "[core]\n\thooksPath = ../for-all"),
        ("far/.git/config", "[core]\n\thooksPath = /srv/folder/tools/git"),
        ("bare/HEAD", ""),
        ("trap/config", "[core]\npager=x"),
        ("new", text),
    ];
    files.iter().for_each(|(name, text)| assert!(vfs.put(&path(name), text.as_bytes())));
    Programs::default().would_run(&vfs, &path(at), &path("new"))
}

#[test]
fn a_hook_is_judged_without_a_head_exactly_inside_a_dot_git() {
    for (dir, is_judged) in
        [("q/.git", true), ("q/.GIT/modules/m", true), ("q/.git/refs/.git", false), ("q.git", false)]
    {
        assert_eq!(is_in_dot_git(&path(dir)), is_judged, "{dir}");
        assert_eq!(would_run(&format!("{dir}/hooks/pre-commit"), "x"), is_judged, "{dir}");
    }
}

#[test]
fn the_harmless_part_keeps_each_plain_setting_in_its_section() {
    let text = "[core]\r\n bare = false\r\n pager = x \\\n filemode = true\n\
                [user] [core]\n name = hidden\n[remote \"a\"]\n url = ext::x\n url = /a";
    assert_eq!(
        harmless_git_settings(text.as_bytes(), 2),
        "[core]\n\tbare = false\n[remote \"a\"]\n\turl = /a\n"
    );
}

#[test]
fn each_way_to_a_program_is_found() {
    for (at, text) in [
        ("p/.git/hooks/pre-commit", ""),
        ("q/.GIT/Hooks/pre-commit", ""),
        ("p/.git/modules/lib/hooks/post-checkout", ""),
        ("p/.git/config", "[CORE]\n\tFsMonitor = x"),
        ("p/.git/config", "[user] [core] pager = x"),
        ("p/.git/config", "[alias]\n# \r\n\tname = !x"),
        ("p/.git/config", "[core]\n\tbare = \\\n[user]\n\tname = x"),
        ("p/.git/config", "[includeIf \"onbranch:a\"]\n\tpath = b"),
        ("p/.git/config", "[remote \"a\"]\n\turl = ext:\"\":sh"),
        ("p/.git/config", "[core]\n\tworktree = ../../../home"),
        ("p/.git/worktrees/a/config.worktree", "[core]\n\teditor = x"),
        ("p/.git/commondir", "../../trap"),
        ("p/.git/rebase-merge/git-rebase-todo", "pick 1\n exec x"),
        ("p/.husky/pre-commit", ""),
        ("linked-tree/.husky/pre-commit", ""),
        ("for-all/commit-msg", ""),
        ("tools/git/post-merge", ""),
        ("p/team.cfg", ""),
        ("bare/hooks/update", ""),
        ("trap/HEAD", ""),
    ] {
        assert!(would_run(at, text), "{at}: {text}");
    }
}

#[test]
fn what_git_writes_by_itself_and_files_of_other_programs_pass() {
    for (at, text) in [
        ("p/.git/config", &*format!("{OWN}[branch \"a\"]\r\n\tremote = origin\r\n")),
        ("p/.git/modules/lib/config", "[core]\n\tworktree = ../../../lib"),
        ("p/.git/hooks/pre-commit.sample", ""),
        ("p/.git/worktrees/a/commondir", "../..\n"),
        ("p/.git/rebase-merge/git-rebase-todo", "pick 1\n# x, exec"),
        ("p/.git/refs/heads/config", "0123"),
        ("p/src/hooks/useState.js", ""),
        ("scripts/pre-commit", ""),
        ("ssh/config", "Host a"),
    ] {
        assert!(!would_run(at, text), "{at}: {text}");
    }
}

#[test]
fn a_folder_inside_a_working_tree_knows_what_that_runs() {
    let vfs = MemVfs::new();
    assert!(vfs.put(&path("p/.git/config"), b"[core]\n\thooksPath = web/hooks"));
    for (folder, at, runs) in
        [("p/web", "hooks/common.sh", true), ("p/web/hooks", "common.sh", true), ("p/web", "index.js", false)]
    {
        let inner = vfs.below(&path(folder));
        assert_eq!(Programs::default().would_run(&inner, &path(at), &path("new")), runs, "{folder}: {at}");
    }
}

#[test]
fn another_device_cannot_make_a_hook_executable() {
    let hook = "p/.git/hooks/pre-commit";
    let mut content = file(b"text").0;
    if let Content::File { exec, .. } = &mut content {
        *exec = true;
    }
    for traits in [Traits::LINUX, Traits::WINDOWS] {
        let mut peer = Peer::on(0, MemVfs::with_traits(traits));
        for name in [hook, "p/build"] {
            peer.vfs.put(&path(name), b"text");
        }
        peer.scan().expect("no fuse");
        for (name, wanted) in [(hook, Applied::Refused(Why::RunsProgram)), ("p/build", Applied::Done)] {
            peer.folder().expect("no fuse").programs.expect(&path(name), true);
            assert_eq!(apply(&mut peer, name, &content, 9), wanted, "{traits:?}");
            assert_eq!(peer.vfs.stat(&path(name)).unwrap().exec(), traits.has_modes && name != hook);
        }
    }
}
