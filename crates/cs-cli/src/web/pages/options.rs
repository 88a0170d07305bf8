//! The options of one space: what this device keeps, ignore rules, policies, and leaving.

use cs_proto::api::{BrowseView, PathPolicy, Problem, Reply, Request, Space};
use maud::{Html, html};

use crate::commands::internet;
use crate::text::words::safe;
use crate::web::form::Form;
use crate::web::pages::{devices, files};
use crate::web::route::Route;
use crate::web::widgets::{button, careful, choice, folder_field, icon, last_name, problem};
use crate::web::{Shared, jobs};

pub(super) async fn page(node: &Shared, route: &Route) -> Result<Html, Problem> {
    let space = node.space(&route.id).await?;
    let or_problem =
        |part: Result<Html, Problem>| part.unwrap_or_else(|why| html! { p.card.bad { (problem(&why)) } });
    Ok(html! {
        (files::header(&space, route))
        @if space.keeps.is_none() {
            @if space.folder.is_some() {
                h2 { "What this device keeps" } (or_problem(kept(node, &space).await))
                h2 { "Files to ignore" } (or_problem(ignored(node, &space).await))
            }
            h2 { "Rules for all devices" } (or_problem(policies(node, &space).await))
        }
        h2 { "On this device" } (local(&space, internet::is_on(&node.line(), &space.id).await))
        h2 { "Leave" } (leaving(&space))
    })
}

async fn kept(node: &Shared, space: &Space) -> Result<Html, Problem> {
    let top = Route::new("files", &space.id, "");
    let listed = files::browse(node, &top, BrowseView::Present).await?;
    let list_all = Form::in_space(&space.id, "want --listed").says("All files of the folder are listed.");
    Ok(html! {
        div.card {
            p.faint {
                "Freeing removes a file here only after another device or the keepers have proved that they have it. "
                "It stays listed. " a href=(top) { "Each folder and file" } " has these buttons too."
            }
            ul.items { @for entry in listed.entries.iter().filter(|entry| entry.kind == "directory") {
                li {
                    span.name {
                        (icon("folder")) a href=(top.to("files", &entry.path)) { (last_name(&entry.path)) }
                    }
                    (files::presence(entry))
                    (files::keeping_buttons(space, &entry.path, entry.elsewhere, !entry.elsewhere))
                }
            } }
            details {
                summary { "Some files of other devices are not listed?" }
                p { (button("List all files", &list_all)) }
            }
        }
    })
}

async fn ignored(node: &Shared, space: &Space) -> Result<Html, Problem> {
    let ignore = Form::in_space(&space.id, "ignore");
    let listed = jobs::read(&node.home, &ignore.words()).await?;
    let lines = |field: &str| -> Vec<&str> {
        let lines = listed[field].as_array().into_iter().flatten().filter_map(|line| line.as_str());
        lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
    };
    Ok(html! {
        div.card {
            p.faint {
                "Files that match stay where they are, and are not synced. Write the patterns as for git."
            }
            @let scopes = [("patterns", "on all devices"), ("local", "only on this device")];
            ul.items { @for (field, scope) in scopes {
                @for pattern in lines(field) { li {
                    code { (safe(pattern)) } span.faint { (scope) }
                    (button("Remove", &ignore.clone().with("flag", "--remove").with("1", pattern)))
                } }
            } }
            @let private = listed["private"].as_array().into_iter().flatten().filter_map(|path| path.as_str());
            ul.items { @for path in private { li {
                code { (safe(path)) } span.faint { "still private, although its pattern is gone" }
                (button("Share", &ignore.clone().with("--release", path)))
            } } }
            form.line data-request=(ignore) {
                label { "Pattern" input name="1" placeholder="*.log or /build/" spellcheck="false" required; }
                button { "Ignore" }
            }
            details {
                summary { "Always ignored" }
                p { @for pattern in lines("defaults") { code { (pattern) } " " } }
            }
        }
    })
}

async fn policies(node: &Shared, space: &Space) -> Result<Html, Problem> {
    let Reply::Policies { policies } = node.ask(Request::Policies { space: Some(space.id.clone()) }).await?
    else {
        return Ok(html! {});
    };
    let is_general = |it: &&PathPolicy| it.path.is_empty() && it.name != "merge";
    let now = |name: &str, default| {
        policies.iter().filter(is_general).find(|it| it.name == name).map_or(default, |it| &*it.value)
    };
    let set = |name: &str| Form::in_space(&space.id, "policy set").with("1", name);
    let times = [
        ("forever", "for ever"),
        ("30d,daily=90d,monthly=730d,yearly=forever", "for 30 days, then daily, monthly and yearly states"),
        ("365d", "for a year"),
        ("90d", "for 90 days"),
        ("30d", "for 30 days"),
    ];
    let merges = [
        ("ask", "let me decide"),
        ("text", "merge line by line"),
        ("json", "merge value by value"),
        ("newest", "keep the last edit"),
        ("keep-both", "merge, or else keep both"),
    ];
    let sure = "Change how long versions stay? Older ones are removed from the history of all devices.";
    Ok(html! {
        div.card {
            @if space.access == "manage" {
                form.line data-request=(set("retention")) data-sure=(sure) {
                    label {
                        "Replaced versions can be restored"
                        (choice("2", &times, now("retention", "30d")))
                    }
                    (in_directory()) button { "Save" }
                }
                form.line data-request=(set("redundancy")) {
                    label {
                        "Keepers (with 4+2, any 2 of 6 may fail)"
                        input name="2" value=(now("redundancy", "")) placeholder="4+2" required;
                    }
                    (in_directory()) button { "Save" }
                }
                form.line data-request=(set("history")) {
                    label {
                        "New devices may read earlier versions"
                        (choice("2", &[("yes", "yes"), ("no", "no")], now("history", "yes")))
                    }
                    button { "Save" }
                }
            } @else {
                p.faint { "Only a device that manages this folder can change its history and its backup." }
            }
            form.line data-request=(set("merge")) {
                label {
                    "If two devices edit files such as"
                    input name="3" placeholder="*.md" spellcheck="false" required;
                }
                label { "Then" (choice("2", &merges, "ask")) }
                button { "Add rule" }
            }
            @let others = policies.iter().filter(|it| !is_general(it) || space.access != "manage");
            ul.items { @for one in others { li {
                code { @if one.path.is_empty() { "everything" } @else { (safe(&one.path)) } }
                span { (one.name) ": " (one.value) }
                @if one.name == "merge" {
                    (button("Remove", &set("merge").with("2", "default").with("3", &*one.path)))
                }
            } } }
        }
    })
}

fn in_directory() -> Html {
    html! { label { "Only in this subfolder" input name="3" placeholder="everywhere" spellcheck="false"; } }
}

fn local(space: &Space, uses_internet: bool) -> Html {
    let ways = [
        ("off", "only in the local network, or through my server"),
        ("on", "also through the BitTorrent DHT, which sees IP addresses"),
    ];
    let internet =
        Form::in_space(&space.id, "internet").says("Saved. Choose the same on your other devices.");
    html! {
        div.card {
            form.line data-request=(Form::new("rename").with("space", &*space.id)) {
                label { "Name" input name="name" value=(space.name) required; }
                button { "Rename" }
            }
            @if space.keeps.is_none() {
                form.line data-request=(Form::in_space(&space.id, "move")) {
                    (folder_field("Place on the disk", "1", space.folder.as_deref().unwrap_or_default()))
                    button { "Move" }
                }
            }
            form.line data-request=(internet) {
                label { "Find other devices" (choice("1", &ways, if uses_internet { "on" } else { "off" })) }
                button { "Save" }
            }
            @if space.keeps.is_none() {
                details {
                    summary { "No device manages this folder any more?" }
                    div.buttons.start { (button("Take over…", &devices::taking_over(space))) }
                }
            }
        }
    }
}

fn leaving(space: &Space) -> Html {
    let (name, leave) = (safe(&space.name), Form::in_space(&space.id, "leave"));
    let deleting =
        format!("Leave {name}, and delete its files here? That happens only if other devices have them all.");
    html! {
        div.card data-then="#/" {
            p.faint { "This device stops syncing the folder. The other devices go on." }
            div.buttons.start {
                (careful("Leave", &format!("Leave {name}? You need a new invitation to come back."), &leave))
                @if space.folder.is_some() {
                    (careful("Leave and delete the files here", &deleting, &leave.with("flag", "--delete-files")))
                }
            }
        }
    }
}
