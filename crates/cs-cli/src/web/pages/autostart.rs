//! The switch that starts cosync with the machine, and the notice while it is off.

use cs_proto::api::Problem;
use maud::{Markup, html};

use crate::client::Client;
use crate::commands::service;
use crate::text::output::Output;
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::widgets::{button, prose};

pub(in crate::web) const REQUEST: &str = "autostart";

pub(in crate::web) async fn switch(node: &Shared, form: &Form) -> Result<Markup, Problem> {
    let client = Client::new(node.home.clone(), Output::new(true));
    Ok(prose(&service::switch(&client, *form.value("on") == true).await?))
}

pub(super) fn notice(node: &Shared) -> Markup {
    html! { @if !service::is_on(&node.home) { div.card.notice data-key=(REQUEST) { (state(false)) } } }
}

pub(super) fn setting(node: &Shared) -> Markup {
    html! { section.card { h2 { "After a restart" } (state(service::is_on(&node.home))) } }
}

fn state(is_on: bool) -> Markup {
    let (text, label) = match is_on {
        true => ("cosync starts with this machine, or when you log in.", "Do not start with this machine"),
        false => {
            ("cosync does not start with this machine, so sync ends at a restart.", "Start with this machine")
        }
    };
    html! { p { (text) } (button(label, &Form::new(REQUEST).with("on", !is_on))) }
}
