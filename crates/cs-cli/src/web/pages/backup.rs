//! The page of the backup: the copies of each space, keepers, servers and the recovery key.

use cs_proto::api::{Backup, BackupsQuery, Keeper, Problem, Recipient, Safety, Space};
use maud::{Html, html};

use crate::commands::offers;
use crate::text::show;
use crate::text::words::{self, count, safe, size};
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::pages::{devices, safety, stores};
use crate::web::widgets::{Tone, ago, button, careful, icon, prose, state};

pub(super) async fn page(node: &Shared) -> Result<Html, Problem> {
    let status = node.status().await?;
    let servers = offers::list(&node.line()).await?.servers;
    let backups = node.line().query(BackupsQuery::default()).await.map(|it| it.backups).unwrap_or_default();
    Ok(html! {
        h1 { "Backup" }
        p.faint {
            "A keeper stores a folder and cannot read it. It is a disk, a bucket, or a machine "
            "such as a NAS or the computer of a friend."
        }
        @for space in status.spaces.iter().filter(|space| space.keeps.is_none()) {
            @let backup = backups.iter().find(|it| it.space == space.id);
            (copies(space, safety::of_space(node, space).await.as_ref(), backup, &servers))
        }
        (stores::card(node, &status.spaces).await)
        section.card {
            h2 { "Recovery key" }
            p {
                "When all your devices are gone, this key gets everything back from the keepers. Without it, "
                "nobody can read them."
            }
            div.buttons.start {
                (button("Make a recovery key", &Form::command("device recovery-key")))
                a href="#/recover" { "Recover from a backup" }
            }
        }
        section.card {
            h2 { "Your own server" }
            p {
                "A server keeps all your folders, and helps your devices to connect. " code { "cosync serve" }
                " prints its token."
            }
            ul.items { @for server in &servers { (self::server(server)) } }
            form.line data-request=(Form::command("attach --no-wait")) {
                label {
                    "The token of the server" input name="1" autocomplete="off" spellcheck="false" required;
                }
                button { "Add server" }
            }
        }
        p { "This device can also " a href="#/keep" { "store a backup" } " for another one." }
    })
}

fn copies(space: &Space, safety: Option<&Safety>, backup: Option<&Backup>, servers: &[Recipient]) -> Html {
    let keepers = safety.map_or(&[][..], |it| &it.keepers);
    let unused = servers.iter().filter(|server| keepers.iter().all(|it| it.node != server.node));
    let invite = Form::in_space(&space.id, "invite --keeper");
    html! {
        section.card data-key=(space.id) {
            div.heading { h2 { (safe(&space.name)) } (safety::verdict(safety)) }
            div { @if let Some(it) = safety {
                p {
                    (safety::reason(it))
                    @if !keepers.is_empty() {
                        " Keepers have " (size(it.bytes_kept)) " of " (size(it.bytes)) "."
                    }
                    @if let Some(spare @ 1..) = it.may_be_lost {
                        " Any " (count(spare, "keeper", "keepers")) " may be lost."
                    }
                }
                @if !it.examples.is_empty() { p.faint { "Only here: " (safe(&it.examples.join(", "))) } }
                @for why in it.warning.iter().chain(&it.no_room) { p.bad { (prose(why)) } }
            } }
            @if let Some(it) = backup {
                p { "This folder: " (show::copies::backup(it)) ". " (prose(it.why.as_deref().unwrap_or_default())) }
                @for one in &it.each { p.faint { (show::copies::single_backup(one, words::now_ms())) } }
            }
            ul.items { @for one in keepers { (keeper(space, one)) } }
            div.buttons.start {
                (button("Verify now", &Form::in_space(&space.id, "safe --verify")))
                @if space.access == "manage" {
                    (button("Invite a keeper", &invite))
                    @for server in unused {
                        @let offer = invite.clone().with("--with", &*server.node);
                        (button(&format!("Keep it on {}", safe(&server.name)), &offer))
                    }
                }
            }
        }
    }
}

fn keeper(space: &Space, keeper: &Keeper) -> Html {
    let name = words::called(keeper.name.as_deref(), &keeper.node);
    html! {
        li {
            span.name {
                (icon("keeper"))
                div {
                    (name)
                    @if let Some((free, room)) = keeper.free.zip(keeper.room) {
                        small { (size(free)) " of " (size(room)) " free" }
                    }
                }
            }
            @if keeper.distrusted { (state(Tone::Bad, "fails checks")) }
            @else if keeper.full { (state(Tone::Bad, "full")) }
            @else if keeper.connected { (state(Tone::Good, "connected")) }
            @else if let Some(seen) = keeper.seen_unix_ms {
                (state(Tone::Quiet, &format!("seen {}", ago(seen))))
            }
            @else { (state(Tone::Quiet, "not connected")) }
            @if space.access == "manage" { (devices::removal(space, &keeper.node, &name)) }
        }
    }
}

fn server(server: &Recipient) -> Html {
    let name = safe(&server.name);
    let forget = Form::command("attach").with("--forget", &*server.node);
    html! {
        li {
            span.name { (icon("keeper")) (name) }
            @if server.connected {
                (state(Tone::Good, "connected"))
            } @else {
                (state(Tone::Quiet, "not connected"))
            }
            (careful("Forget", &format!("Stop using {name} to connect? It goes on keeping your folders."), &forget))
        }
    }
}
