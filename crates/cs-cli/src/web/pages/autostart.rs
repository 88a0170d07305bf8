//! The switch that starts cosync with the machine, and the notice while it is off.

use cs_proto::api::Problem;
use maud::{Html, html};

use crate::client::Client;
use crate::commands::service;
use crate::text::output::Output;
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::widgets::{button, prose};

pub(in crate::web) const REQUEST: &str = "autostart";

pub(in crate::web) async fn turn_off(node: &Shared) -> Result<Html, Problem> {
    let client = Client::new(node.home.clone(), Output::new(true));
    Ok(prose(service::turn_off(&client).await?))
}

pub(super) async fn notice(node: &Shared) -> Html {
    let is_on = service::is_on(&node.home).await;
    html! { @if !is_on { div.card.notice data-key=(REQUEST) { (state(false)) } } }
}

pub(super) async fn setting(node: &Shared) -> Html {
    let is_on = service::is_on(&node.home).await;
    html! { section.card { h2 { "After a restart" } (state(is_on)) } }
}

fn state(is_on: bool) -> Html {
    let (text, label) = match is_on {
        true => ("cosync starts with this machine, or when you log in.", "Do not start with this machine"),
        false => {
            ("cosync does not start with this machine, so sync ends at a restart.", "Start with this machine")
        }
    };
    html! { p { (text) } (button(label, &Form::new(REQUEST).with("on", !is_on))) }
}
