//! `cosync who`: the members of a space, each with its build of cosync.

use cs_proto::api::{Builds, Call, Problem, Reply, Request, Response};

use crate::client::Client;
use crate::system::BUILD;
use crate::text::show;
use crate::text::words::now_ms;

pub(crate) async fn run(client: &Client, space: Option<String>) -> Result<(), Problem> {
    let reply = client.ask(Request::Who { space: space.clone() }).await?;
    let Reply::Members { members } = &reply else { return client.out.reply(&reply) };
    let builds = match client.call(Call::Builds { space }).await {
        Ok(Response::Builds(builds)) => builds,
        // An older node does not know this call.
        _ => Builds::default(),
    };
    let mut object = serde_json::to_value(&reply).unwrap_or_default();
    for (member, listed) in members.iter().zip(object["members"].as_array_mut().into_iter().flatten()) {
        listed["build"] = builds.devices.get(&member.node).cloned().into();
    }
    client.out.own("members", object, &show::members(members, &builds, now_ms()))?;
    let running = members.iter().find(|member| member.me).map(|me| builds.devices.get(&me.node));
    if running.is_some_and(|build| build.is_none_or(|build| build != BUILD)) && !client.out.is_json() {
        client.out.note(&format!(
            "note: this command is version {BUILD}, and the running cosync is another one. \
             Restart it: `cosync down`, then `cosync up --detach`."
        ));
    }
    Ok(())
}
