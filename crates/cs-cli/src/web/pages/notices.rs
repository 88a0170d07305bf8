//! News from other devices that the user should act on: offers, takeovers and mass overwrites.

use cs_proto::api::{
    Condition, ConditionKind, Follow, MassOverwrite, Offer, OverwritesQuery, Subject, Successor,
    SuccessorState,
};
use maud::{Html, html};

use crate::commands::{offers, proposal};
use crate::text::input::moment::exact;
use crate::text::words::{self, safe};
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::pages::start;
use crate::web::route::Route;
use crate::web::widgets::{ago, button, careful, counted, folder_field, prose};

/// Most notices of one kind.
const SHOWN: usize = 5;

/// Returns a card for each notice.
pub(super) async fn all(node: &Shared, conditions: &[Condition]) -> Vec<Html> {
    let mut cards = Vec::new();
    if let Ok(all) = node.line().query(Follow::default()).await {
        cards.extend(all.successors.iter().filter(|it| it.state == SuccessorState::Open).map(successor));
    }
    if let Ok(all) = node.line().query(OverwritesQuery::default()).await {
        cards.extend(all.overwrites.iter().rev().filter(|it| it.is_news).take(SHOWN).map(overwrite));
    }
    for new in conditions.iter().filter(|it| it.kind == ConditionKind::NewMember).take(SHOWN) {
        let Subject::Device(id) = &new.subject else { continue };
        cards.push(html! {
            p.card.notice {
                (prose(&new.to_string())) " " a href=(Route::new("devices", id, "")) { "Look at this device." }
            }
        });
    }
    cards.extend(offers::list(&node.line()).await.unwrap_or_default().received.iter().map(offer));
    cards
}

fn offer(offer: &Offer) -> Html {
    let accept = Form::command("accept").with("1", &*offer.space);
    let folder = proposal::at_home_for(&offer.name);
    html! {
        section.card.notice data-key=(format!("offer-{}-{}", offer.node, offer.space)) {
            h2 { (safe(&offer.device)) " offers " (safe(&offer.name)) }
            form.fields data-request=(accept) {
                (folder_field("Put it into this folder", "2", &folder.to_string_lossy()))
                details { summary { "More choices" } (start::differing_files()) }
                div { button.primary { "Accept" } }
            }
            div.aside { (button("Decline", &accept.clone().with("flag", "--decline"))) }
        }
    }
}

/// A thief can ask too. So the code is not shown here, and must come from the other device.
fn successor(it: &Successor) -> Html {
    let name = words::called(it.by.name.as_deref(), &it.by.node);
    let loses: Vec<String> = it.loses.iter().map(|it| words::called(it.name.as_deref(), &it.node)).collect();
    let follow = Form::command("follow");
    html! {
        section.card.notice data-key=(format!("successor-{}-{}", it.by.node, it.unix_ms)) {
            h2 { (name) " asks to take over " (safe(&it.space)) }
            p {
                @if !loses.is_empty() { "That shuts out " (loses.join(", ")) ". " }
                @if it.is_by_revoked { strong { "As far as this device knows, it has no access any more. " } }
                "If you did this yourself, type the code that it has shown you."
            }
            form.line data-request=(follow) {
                label { "Code" input name="1" autocomplete="off" required; }
                button.primary { "Follow" }
            }
            div.aside {
                (button("Decline", &follow.clone().with("flag", "--decline").with("1", &*it.code).says("Declined.")))
            }
        }
    }
}

fn overwrite(mass: &MassOverwrite) -> Html {
    let before = Route::new("timeline", &mass.space, "").with("at", &exact(mass.before_unix_ms).to_string());
    let sure = "Give up the earlier versions? They are removed when their disk space is needed.";
    html! {
        section.card.notice {
            h2 { (safe(&mass.by)) " has overwritten " (counted(mass.files, "file", "files")) }
            p { "That was " (ago(mass.before_unix_ms)) ". Among them are " (safe(&mass.paths.join(", "))) "." }
            div.buttons.start {
                @let undo = Form::in_space(&mass.space, "overwrites undo");
                (button("Undo it…", &undo.with("1", exact(mass.before_unix_ms).to_string())))
                a.button href=(before) { "See the folder before that" }
                (careful("It was intended", sure, &Form::in_space(&mass.space, "overwrites accept")))
            }
        }
    }
}
