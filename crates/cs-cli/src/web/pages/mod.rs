//! Chooses a page by its address. All pages are made from replies of the node.

pub(super) mod autostart;
mod backup;
mod charts;
mod decisions;
mod devices;
mod files;
mod health;
pub(super) mod invitations;
mod map;
pub(super) mod merging;
mod network;
mod notices;
mod options;
mod overview;
mod rates;
mod safety;
pub(super) mod settings;
mod start;
pub(super) mod stores;
mod timeline;
mod versions;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use cs_proto::api::{Problem, ProblemCode};
use maud::{Html, html};

use crate::client::notify::device_name;
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::route::Route;
use crate::web::scope::Scope;
use crate::web::sign_ins::Visitor;
use crate::web::widgets::{button, problem};

/// What the pages remember between two views.
#[derive(Default)]
pub(super) struct Caches {
    rates: Mutex<rates::Rates>,
    safeties: Mutex<safety::Safeties>,
    differences: Mutex<decisions::Differences>,
    merges: Mutex<merging::Merges>,
    /// The spaces whose conflicts are being read.
    comparing: Mutex<BTreeSet<String>>,
}

/// Returns the page at an address, for the browser with this sign-in.
pub(super) async fn page(node: &Arc<Shared>, address: &str, sign_in: &Visitor) -> Html {
    let mut route = Route::read(address);
    let has_only_files = sign_in.scope == Scope::Files;
    if has_only_files && route.page.is_empty() {
        route = Route::new("files", "", "");
    }
    let made = make(node, &route, sign_in).await;
    let page = made.unwrap_or_else(|fault| {
        html! {
            h1 { "This page cannot be shown" }
            p.bad { (problem(&fault)) }
            @if fault.code == ProblemCode::NotRunning {
                (button("Start cosync", &Form::new("restart").says("cosync runs.")))
            }
        }
    });
    let waiting = node.line().conditions().await.map_or(0, |it| decisions::waiting(&it.conditions));
    // The script moves these facts into the head.
    let device = device_name(&node.line()).await;
    html! { (page) template data-device=(device) data-waiting=(waiting) data-only-files[has_only_files] {} }
}

async fn make(node: &Arc<Shared>, route: &Route, sign_in: &Visitor) -> Result<Html, Problem> {
    sign_in.scope.check_page(&route.page)?;
    sign_in.scope.check_path(&route.path)?;
    match route.page.as_str() {
        "" => overview::page(node).await,
        "share" => start::share(node).await,
        "join" => Ok(start::join()),
        "keep" => Ok(start::keep()),
        "recover" => Ok(start::recover()),
        "files" if route.id.is_empty() => files::spaces(node).await,
        "files" => files::directory(node, route, sign_in.scope).await,
        "deleted" => files::deleted(node, route, sign_in.scope).await,
        "timeline" => timeline::page(node, route).await,
        "options" => options::page(node, route).await,
        "versions" => versions::page(node, route).await,
        "changes" => versions::changes(node, route).await,
        "decide" => decisions::page(node).await,
        "devices" if route.id.is_empty() => devices::page(node).await,
        "devices" => devices::one(node, &route.id).await,
        "backup" => backup::page(node).await,
        "settings" => settings::page(node, &sign_in.id).await,
        "health" => health::page(node).await,
        "network" => network::page(node).await,
        _ => Ok(html! { h1 { "There is no such page" } p { a href="#/" { "Go to the overview" } } }),
    }
}
