//! The pages of devices: the members of each space, and one device with the way to shut it out.

use cs_proto::api::{Member, OwnDevices, Problem, ProblemCode, RECOVERY_KEY, Reply, Request, Space, Status};
use maud::{Html, html};
use serde_json::json;

use crate::commands::own;
use crate::text::show;
use crate::text::words::{self, now_ms, safe};
use crate::web::form::Form;
use crate::web::pages::{invitations, start};
use crate::web::route::Route;
use crate::web::widgets::{button, careful, icon, prose};
use crate::web::{Shared, phones};

pub(super) async fn page(node: &Shared) -> Result<Html, Problem> {
    let status = node.status().await?;
    let name = match node.ask(Request::ThisDevice).await? {
        Reply::ThisDevice { name, .. } => name.unwrap_or_default(),
        _ => String::new(),
    };
    let own = own::all(&node.line()).await.unwrap_or_default();
    Ok(html! {
        h1 { "Devices" }
        div.tools {
            p.faint { "Each folder has its own devices. A new one joins by an invitation." }
            (phones::sign_in_button())
        }
        (own_devices(&own::list(&node.line()).await))
        @for space in &status.spaces {
            section.card data-key=(space.id) {
                h2 { (safe(&space.name)) }
                ul.items { @for member in members(node, space).await {
                    (row(space, &member, own.iter().any(|it| it.node == member.node)))
                } }
                @if space.access == "manage" { (invitations::open(node, space).await) (inviting(&status, space)) }
            }
        }
        section.card { h2 { "This device" } (naming(&status.node, &name)) }
    })
}

/// Names the user's other devices, and asks about those that wait for a confirmation here.
fn own_devices(own: &OwnDevices) -> Html {
    html! {
        @if *own != OwnDevices::default() { section.card data-key="own" {
            h2 { "Your own devices" }
            p.faint { "They are offered your new folders, and use your backups and servers." }
            ul.items {
                @for device in &own.devices { li { span { (safe(&device.name)) } } }
                @for device in &own.waiting { li { span { (safe(&device.name)) } span.faint { "Not confirmed yet" } } }
                @for device in &own.asking { li {
                    span { (safe(&device.name)) " calls this device its own." }
                    (button("Both are mine", &Form::command("device add").with("1", &*device.node)))
                } }
            }
        } }
    }
}

/// Returns the page of one device, keeper or recovery key.
pub(super) async fn one(node: &Shared, id: &str) -> Result<Html, Problem> {
    let mut shared = Vec::new();
    for space in node.status().await?.spaces {
        let member = members(node, &space).await.into_iter().find(|it| it.node == id && it.access != "none");
        shared.extend(member.map(|member| (space, member)));
    }
    let Some((_, first)) = shared.first() else {
        let what = "That device has access to no folder of this one.";
        return Err(Problem::new(ProblemCode::NotFound, what, "`cosync who` lists those that have."));
    };
    let name = words::called(first.called.as_deref(), id);
    let is_own = own::all(&node.line()).await.unwrap_or_default().iter().any(|it| it.node == id);
    Ok(html! {
        h1 { (name) }
        div.card {
            ul.items { @for (space, member) in &shared { li {
                span.name { (icon("folder")) div { (safe(&space.name)) small { (rights(member)) } } }
                span.sentence { (holds(member)) }
                @if !member.why.is_empty() { span.faint.sentence { (safe(&member.why)) } }
            } } }
            (naming(id, first.called.as_deref().unwrap_or_default()))
            @if !first.me && !first.trusted && first.access != "relay" {
                (button("I know whose device this is", &json!({
                    "request": "trust", "node": id, "trust": "full"
                })))
            }
        }
        @if !first.me { (shutting_out(id, &name, &shared, is_own)) }
    })
}

/// Shows the ways to end the access of a device. Without the right to manage, that is a takeover.
fn shutting_out(id: &str, name: &str, shared: &[(Space, Member)], is_own: bool) -> Html {
    let unmanaged = || shared.iter().map(|(space, _)| space).filter(|space| space.access != "manage");
    html! {
        h2 { "Lost or stolen?" }
        div.card data-then="#/devices" {
            p { "Shutting it out gives the other devices new keys. It keeps the files that it has." }
            @if is_own || unmanaged().count() < shared.len() {
                p { "If it has invited others, or has created a folder, you are asked about that next." }
                (shut_out(id, name))
            }
            @if unmanaged().count() > 1 {
                p { "This device can take over all folders that it has created, with one code for your other devices." }
                @let all = Form::command("succeed --all-spaces").with("title", "This device has taken over");
                (button("Take over all its folders…", &all.with("--without", id)))
            }
            @for space in unmanaged() {
                p {
                    "This device does not manage " (safe(&space.name)) ". Shut it out on one that does. "
                    "If there is none, this device can take over. You see first what that changes."
                }
                (button("Take over without it…", &taking_over(space).with("--without", id)))
            }
        }
    }
}

/// Returns the button that ends all access of a device, as `cosync revoke` does.
fn shut_out(id: &str, name: &str) -> Html {
    let revoke = Form::command("revoke --all-spaces --now").with("1", id).with("title", "Access has ended");
    let sure = format!("Shut out {name} of all folders? It needs a new invitation to come back.");
    careful("Shut out", &sure, &revoke)
}

/// Returns the command that makes this device the root of a space. It explains that, and asks.
pub(super) fn taking_over(space: &Space) -> Form {
    Form::in_space(&space.id, "succeed").with("title", "This device has taken over")
}

async fn members(node: &Shared, space: &Space) -> Vec<Member> {
    match node.ask(Request::Who { space: Some(space.id.clone()) }).await {
        Ok(Reply::Members { mut members }) => {
            members.sort_by_cached_key(|it| (!it.me, it.access == "none", it.called.clone()));
            members
        }
        _ => Vec::new(),
    }
}

fn row(space: &Space, member: &Member, is_own: bool) -> Html {
    let name = words::called(member.called.as_deref(), &member.node);
    let picture = if is_paper(member) {
        "key"
    } else if member.access == "relay" {
        "keeper"
    } else {
        "device"
    };
    html! {
        li data-key=(member.node) {
            span.name {
                (icon(picture))
                div {
                    @if member.access == "none" {
                        (name)
                    } @else {
                        a href=(Route::new("devices", &member.node, "")) { (name) }
                    }
                    small { (rights(member)) }
                    @if let Some(warning) = &member.warning { small.bad { (prose(warning)) } }
                }
            }
            span.sentence { (holds(member)) }
            div.buttons {
                @if !member.me && member.access != "none" {
                    a href=(Route::new("devices", &member.node, "")) { "Lost?" }
                }
                @if !member.me && member.access != "none" && space.access == "manage" {
                    // Without one folder, an own device would still get all later ones.
                    @if is_own { (shut_out(&member.node, &name)) } @else { (removal(space, &member.node, &name)) }
                }
            }
        }
    }
}

/// Returns the button that ends the access of a member to one space.
pub(super) fn removal(space: &Space, id: &str, name: &str) -> Html {
    let revoke = Form::in_space(&space.id, "revoke").with("1", id).with("title", "Access has ended");
    careful("Remove", &format!("Remove {name} from {}? It keeps what it has.", safe(&space.name)), &revoke)
}

fn inviting(status: &Status, space: &Space) -> Html {
    html! {
        form.fields data-request=(Form::in_space(&space.id, "invite")) {
            (start::owner())
            details {
                summary { "More choices for the next invitation" }
                div.fields { (start::recipients(status, &space.id)) (start::internet()) }
            }
            div { button.primary { "Invite a device" } }
        }
    }
}

fn naming(id: &str, name: &str) -> Html {
    html! {
        form.line data-request=(json!({ "request": "name", "node": id })) {
            label { "Name" input name="name" value=(name); }
            button { "Rename" }
        }
        p.faint { "Its ID is " code { (id) } }
    }
}

fn is_paper(member: &Member) -> bool {
    member.called.as_deref() == Some(RECOVERY_KEY)
}

fn rights(member: &Member) -> &str {
    match member.access.as_str() {
        "read" => "May read",
        "write" => "May read and write",
        "manage" => "May read, write and invite others",
        "relay" => "Stores it, and cannot read it",
        "guest" => "Has one subfolder, as a guest",
        "none" => "Its access has ended",
        other => other,
    }
}

fn holds(member: &Member) -> String {
    match &member.has {
        _ if member.me => "this device".to_owned(),
        _ if member.access == "none" => String::new(),
        _ if is_paper(member) => "on paper".to_owned(),
        _ if member.access == "relay" => {
            if member.connected { "connected" } else { "not connected" }.to_owned()
        }
        Some(has) => show::holding(has, now_ms()),
        None => String::new(),
    }
}
