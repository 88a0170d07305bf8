//! The first visit, and the forms that add a space to this device.

use cs_proto::api::{Problem, Status};
use maud::{Html, html};

use crate::text::words;
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::widgets::{choice, folder_field, icon};

pub(super) fn welcome() -> Html {
    html! {
        div.welcome {
            h1 { "Welcome to cosync" }
            p.faint { "It keeps your folders the same on all your devices, and keeps their history." }
            div.ways {
                a.card href="#/share" {
                    (icon("folder")) strong { "Share a folder" }
                    span { "The files are on this device. You get a code for the next one." }
                }
                a.card href="#/join" {
                    (icon("down")) strong { "Join a folder" }
                    span { "Another device has the files, and has shown you a code." }
                }
            }
            p {
                a href="#/keep" { "Store a backup" }
                " for another device, or " a href="#/recover" { "Recover from a backup" } "."
            }
        }
    }
}

pub(super) async fn share(node: &Shared) -> Result<Html, Problem> {
    let status = node.status().await?;
    Ok(html! {
        h1 { "Share a folder" }
        p.faint { "Its files stay where they are. Next, you get a code for the other device." }
        form.card.fields data-request=(Form::command("share --no-wait")) data-then="#/" {
            (folder_field("Folder", "1", ""))
            (recipients(&status, ""))
            (owner())
            (internet())
            div { button.primary { "Share" } }
        }
    })
}

/// Offers the known devices that lack a space. Without a choice, an invitation has a code.
pub(super) fn recipients(status: &Status, space: &str) -> Html {
    let members = || status.spaces.iter().filter(|it| it.id == space).flat_map(|it| &it.devices);
    let others =
        status.spaces.iter().flat_map(|it| &it.devices).filter(|it| members().all(|own| own.node != it.node));
    let mut known: Vec<(String, &str)> =
        others.map(|it| (words::called(it.name.as_deref(), &it.node), &*it.node)).collect();
    known.sort();
    known.dedup();
    let choices: Vec<(&str, &str)> = [("", "A new device, by a code")]
        .into_iter()
        .chain(known.iter().map(|(name, id)| (*id, &**name)))
        .collect();
    html! { div hidden[known.is_empty()] { label { "With" (choice("--with", &choices, "")) } } }
}

/// Asks whose the invited device is, which decides its rights.
pub(super) fn owner() -> Html {
    let answers = [
        ("--own", "My own. It gets my folders and backups, and may invite and remove devices"),
        ("", "Another person's. It may read and write"),
        ("--read-only", "Another person's. It may only read"),
    ];
    html! {
        fieldset {
            legend { "Whose is the other device?" }
            @for (flag, text) in answers {
                label.choice { input type="radio" name="flag-access" value=(flag) checked[flag.is_empty()]; span { (text) } }
            }
        }
    }
}

pub(super) fn internet() -> Html {
    html! {
        label.choice {
            input type="checkbox" name="flag-internet" value="--internet";
            span {
                "Connect across the internet" small {
                    "The devices meet through the BitTorrent DHT and public STUN servers, "
                    "which see their IP addresses."
                }
            }
        }
    }
}

pub(super) fn join() -> Html {
    html! {
        h1 { "Join a folder" }
        p.faint { "On the device that has the files, share the folder or invite a device. That shows a code." }
        form.card.fields data-request=(Form::command("join --no-wait")) data-then="#/" {
            (ticket("Code or invitation"))
            (folder_field("Put it into this folder", "2", ""))
            p.faint { "If that folder has files, you are asked before any of them is sent." }
            (differing_files())
            label.choice {
                input type="checkbox" name="flag" value="--listed";
                span {
                    "Fetch only what I choose" small {
                        "For a small disk. All files are listed, and you choose which ones are here."
                    }
                }
            }
            div { button.primary { "Join" } }
        }
    }
}

pub(super) fn differing_files() -> Html {
    let choices = [
        ("", "keep both, and let me decide"),
        ("theirs", "take the other device's"),
        ("mine", "take this device's, everywhere"),
    ];
    html! { label { "If files there differ" (choice("--ours", &choices, "")) } }
}

pub(super) fn keep() -> Html {
    html! {
        h1 { "Store a backup" }
        p.faint {
            "This device becomes a keeper: it stores a folder of another device, and cannot read it. There, "
            "choose Backup and invite a keeper."
        }
        form.card.fields data-request=(Form::command("keep --no-wait")) data-then="#/" {
            (ticket("Code or invitation"))
            label { "Disk space that it may use" input name="--room" placeholder="200 GB" required; }
            (folder_field("Store it in this folder", "--dir", ""))
            label {
                "If a stolen device orders a removal"
                (choice("--hold", &[("14d", "wait 14 days"), ("none", "remove at once")], "14d"))
            }
            div { button.primary { "Store it" } }
        }
    }
}

pub(super) fn recover() -> Html {
    html! {
        h1 { "Recover from a backup" }
        p.faint {
            "This gets your folders back when all devices are gone: from running keepers, a disk or a bucket."
        }
        form.card.fields data-request=(Form::command("recover --no-wait")) data-then="#/" {
            (ticket("Recovery key"))
            (folder_field("Put the files into this folder", "2", ""))
            (super::stores::source_fields())
            div { button.primary { "Recover" } }
        }
    }
}

fn ticket(label: &str) -> Html {
    html! { label { (label) input name="1" autocomplete="off" spellcheck="false" required; } }
}
