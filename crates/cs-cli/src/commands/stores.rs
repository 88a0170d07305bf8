//! Disks and buckets: `cosync attach` for them, and their part of `cosync recover --from`.

use std::collections::BTreeSet;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use cs_client::{Node, other_version};
use cs_identity::SpaceId;
use cs_keeper::stand_in::Area;
use cs_objects::Pace;
use cs_proto::api::{
    AttachStore, Call, Credentials, Entry, Place, Problem, ProblemCode, Response, Space, Store,
};
use cs_proto::build;
use serde_json::json;

use crate::client::launch::serving;
use crate::client::{Client, spaces};
use crate::commands::args::{Attach, Bucket, StoreOptions};
use crate::commands::{keeping, listing};
use crate::system::{self, place};
use crate::text::input::credentials::{self, Profile, url, variable};
use crate::text::input::values::at_home;
use crate::text::live::{self, Live};
use crate::text::words::safe;

/// The directories in which systems mount removable disks.
const MOUNTS: [&str; 4] = ["/media", "/run/media", "/mnt", "/Volumes"];

/// Whether `attach` is about a disk or a bucket, and not about a server.
pub(crate) fn is_meant(attach: &Attach) -> bool {
    let is_place = |word: &String| word.contains(['/', '\\']) || Path::new(word).is_dir();
    attach.store != StoreOptions::default()
        || attach.line.first().is_some_and(is_place) && !has_server_line(attach)
}

fn has_server_line(attach: &Attach) -> bool {
    attach.line.iter().any(|word| word.to_lowercase().contains("cosync:"))
}

pub(crate) async fn attach(client: &Client, attach: Attach) -> Result<(), Problem> {
    let (options, search) = (&attach.store, &attach.search);
    let ([typed], false) = (&attach.line[..], attach.hub_only || has_server_line(&attach)) else {
        let hint =
            "Put a path with spaces in quotes. A server takes none of the options for disks and buckets.";
        return Err(usage("This names neither one directory nor one bucket.", hint));
    };
    let mut place = match bucket(typed, &options.bucket)? {
        Some(place) => place,
        None => disk(&at_home(&system::as_meant(typed.into())), options)?,
    };
    // A node in this process would stand still during a prompt, and take its Ctrl-C.
    let known =
        if client.is_running().await { Some(stores(&client.line(), Call::Stores).await?) } else { None };
    if place.bucket().is_some() {
        let known =
            Vec::from_iter(known.iter().flatten().filter(|it| is_at(it, &place) && it.has_credentials));
        // If the user agrees to another person's bucket, their own `AWS_` variables probably do not fit it.
        let only_agrees = known.iter().any(|it| !it.is_agreed);
        place.credentials = given_credentials(&options.bucket)?.or_else(|| {
            (!only_agrees).then(|| found_credentials(!known.is_empty() && options.space.is_none()))?
        });
    }
    let work = async |line: &Node, _: &mut Live| attach_all(client, line, place, options).await;
    serving::with_node(client, &search.node, search.wait.no_wait, work).await
}

async fn attach_all(
    client: &Client,
    line: &Node,
    mut place: Place,
    options: &StoreOptions,
) -> Result<(), Problem> {
    let all = stores(line, Call::Stores).await?;
    let known = Vec::from_iter(all.iter().filter(|it| is_at(it, &place)));
    let has_it = |space: &Space| {
        known.iter().any(|it| it.space == space.id)
            || areas(place.address.as_ref()).any(|it| it.space.to_string() == space.id)
    };
    let mut spaces = line.status().await?.spaces;
    match &options.space {
        Some(named) => spaces = vec![spaces::one_of(spaces, Some(named))?],
        None => spaces.retain(|it| it.keeps.is_none() && (has_it(it) || it.access == "manage")),
    }
    let inside = take_inner(&mut spaces, |it| place.bucket().is_some() && !has_it(it));
    // The writers of a space get the credentials. So a command that renews them, or agrees, adds no space.
    let adds_none = place.bucket().is_some() && !known.is_empty() && options.space.is_none();
    // A further bucket gets no space that its user has kept out of the first.
    let in_buckets = Vec::from_iter(all.iter().filter(|it| it.place.bucket().is_some() && it.is_agreed));
    let is_further = place.bucket().is_some() && options.space.is_none() && !in_buckets.is_empty();
    let is_kept_out =
        |space: &Space| is_further && !options.is_move && in_buckets.iter().all(|it| it.space != space.id);
    let mut left_out =
        Vec::from_iter(spaces.extract_if(.., |it| (adds_none || is_kept_out(it)) && !has_it(it)));
    let mut inner = Vec::new();
    for space in inside {
        match is_covered(client, &spaces, &space).await {
            true => inner.push(space),
            false => left_out.push(space),
        }
    }
    if place.bucket().is_some() && !spaces.iter().all(has_it) {
        if let Some(Store { place: used, .. }) = known.iter().find(|it| it.is_agreed) {
            let ca_bundle = place.ca_bundle.or(used.ca_bundle.clone());
            place = build!(Place { credentials: place.credentials, ca_bundle, ..used.clone() });
        }
        complete(&mut place)?;
    }
    note_profile(client, &place);
    if spaces.is_empty() && !left_out.is_empty() {
        return Err(usage(
            "All who may write in a space get the keys of its bucket.",
            "Name the space with `--space`.",
        ));
    } else if spaces.is_empty() {
        let what =
            "Only a device that manages a space can add a disk or a bucket to it, and this one manages none.";
        return Err(Problem::new(ProblemCode::Forbidden, what, "`cosync share DIR` makes a folder a space."));
    }
    let (mut attached, mut text, name) = (Vec::new(), String::new(), safe(&place.address));
    for space in &spaces {
        let asked = build!(AttachStore {
            space: Some(space.id.clone()),
            place: place.clone(),
            hold_s: options.hold,
            is_new: options.new,
            is_move: options.is_move,
            is_for_all: options.space.is_none() && !adds_none && !options.is_move
        });
        let answer =
            live::patiently(client.out, "trying the store", stores(line, Call::AttachStore(asked.into())))
                .await;
        // A move takes only the spaces that use the original.
        let has_others = !attached.is_empty() || spaces.last() != Some(space);
        if options.is_move && has_others && answer.as_ref().is_err_and(|it| it.code == ProblemCode::NotFound)
        {
            continue;
        }
        let store = answer
            .inspect_err(|_| text.lines().for_each(|done| client.out.note(done)))?
            .pop()
            .ok_or_else(other_version)?;
        let server =
            store.place.endpoint.as_ref().map(|url| format!(" at {}", safe(url))).unwrap_or_default();
        text +=
            &format!("{name}{server} keeps `{}`.{}\n", safe(&space.name), keeping::held(Some(store.hold_s)));
        attached.push(store);
    }
    text += &why_not_attached(&left_out, &inner);
    if known.is_empty() {
        text += "`cosync status` shows the progress.\n\
                 Without a device, only the key from `cosync device recovery-key` can read the backup.\n";
    }
    client.out.own("stores", json!({ "stores": attached }), &text)?;
    for warning in BTreeSet::from_iter(attached.iter().flat_map(|store| &store.warnings)) {
        client.out.note(&format!("warning: {name}: {}", safe(warning)));
    }
    warn_of_same_disk(client, &spaces, &place);
    Ok(())
}

fn why_not_attached(left_out: &[Space], inner: &[Space]) -> String {
    let mut text = String::new();
    for space in left_out.iter().map(|it| safe(&it.name)) {
        text += &format!("It does not keep `{space}`. `--space` adds it, and gives its writers the keys.\n");
    }
    for space in inner.iter().map(|it| safe(&it.name)) {
        text += &format!(
            "`{space}` is kept as a part of the folder around it, so that its guests get no credentials.\n"
        );
    }
    text
}

/// Takes out the spaces whose folders lie inside those of the others.
fn take_inner(spaces: &mut Vec<Space>, is_meant: impl Fn(&Space) -> bool) -> Vec<Space> {
    let folders = Vec::from_iter(spaces.iter().flat_map(|it| &it.folder).map(PathBuf::from));
    let is_inner =
        |dir: &String| Path::new(dir).ancestors().skip(1).any(|above| folders.iter().any(|it| it == above));
    spaces.extract_if(.., |it| is_meant(it) && it.folder.iter().any(is_inner)).collect()
}

/// Whether one of the `outer` spaces has the files of a space inside its folder. It may ignore them.
async fn is_covered(client: &Client, outer: &[Space], inner: &Space) -> bool {
    let place_in = |outer: &Space| {
        let dir = Path::new(inner.folder.as_ref()?).strip_prefix(outer.folder.as_ref()?).ok()?;
        Some((outer.id.clone(), dir.to_str()?.replace(MAIN_SEPARATOR, "/")))
    };
    let ((space, dir), mut files) = (outer.iter().find_map(place_in).unzip(), 0);
    let count = |page: Vec<Entry>| {
        files += page.iter().filter(|it| it.kind != "directory").count() as u64;
        Ok(())
    };
    space.is_some() && listing::each_page(client, space, dir, count).await.is_ok() && files >= inner.files
}

fn warn_of_same_disk(client: &Client, spaces: &[Space], place: &Place) {
    let name = safe(&place.address);
    if spaces
        .iter()
        .flat_map(|it| &it.folder)
        .any(|it| system::is_same_disk(it.as_ref(), place.address.as_ref()))
    {
        client.out.note(&format!(
            "warning: {name} is on the same disk as your files, and would be lost with them."
        ));
    }
}

pub(super) async fn stores(line: &Node, call: Call) -> Result<Vec<Store>, Problem> {
    match line.call(call).await? {
        Response::Stores { stores } => Ok(stores),
        _ => Err(other_version()),
    }
}

/// Returns the IDs of the disks and buckets of this device. An older node has none.
pub(super) async fn ids(line: &Node) -> BTreeSet<String> {
    stores(line, Call::Stores).await.unwrap_or_default().into_iter().map(|store| store.node).collect()
}

/// Returns the IDs of the spaces that have a backup at a place. `None` if it cannot be read.
pub(super) async fn spaces_at(place: &Place) -> Option<BTreeSet<String>> {
    let client = cs_objects::Client::new(place).ok()?;
    let cs_objects::Reply::Folders(names) =
        client.run(cs_objects::Request::Folders, &Pace::default()).await.ok()?
    else {
        return None;
    };
    Some(names.iter().filter_map(|name| Area::parse(name)).map(|area| area.space.to_string()).collect())
}

/// Divides the values of `--from` into the directories of keepers, and stores.
pub(crate) fn sources(from: &[PathBuf], options: &Bucket) -> Result<(Vec<String>, Vec<Place>), Problem> {
    let (mut keepers, mut stores) = (Vec::new(), Vec::new());
    for typed in from {
        if let Some(mut place) = bucket(&typed.to_string_lossy(), options)? {
            place.credentials = given_credentials(options)?.or_else(|| found_credentials(false));
            complete(&mut place)?;
            stores.push(place);
            continue;
        }
        // People also name the whole disk, or the folder of one space.
        let dir = PathBuf::from(place::to_read(typed)?);
        let top = dir.parent().filter(|_| area(&dir).is_some()).unwrap_or(&dir);
        let found =
            Vec::from_iter(entries(top).chain([top.to_owned()]).filter(|it| areas(it).next().is_some()));
        // A server has a directory for each space.
        let is_of_space = |it: &PathBuf| {
            it.file_name().is_some_and(|name| name.to_string_lossy().parse::<SpaceId>().is_ok())
        };
        let served = Vec::from_iter(entries(&dir).filter(is_of_space));
        keepers.extend((found.is_empty() && served.is_empty()).then(|| dir.display().to_string()));
        keepers.extend(served.iter().map(|it| it.display().to_string()));
        stores.extend(found.iter().map(|it| Place::new(it.to_string_lossy())));
    }
    Ok((keepers, stores))
}

fn is_at(store: &Store, place: &Place) -> bool {
    store.place.address == place.address
        && (place.endpoint.is_none() || place.endpoint == store.place.endpoint)
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns the folders of spaces in the directory of a store.
fn areas(dir: &Path) -> impl Iterator<Item = Area> + use<> {
    entries(dir).filter_map(|entry| area(&entry))
}

fn area(dir: &Path) -> Option<Area> {
    Area::parse(dir.file_name()?.to_str()?)
}

/// Reads the address of a bucket. `None` if it is a path.
fn bucket(typed: &str, options: &Bucket) -> Result<Option<Place>, Problem> {
    let rest = match typed.trim().split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("s3") && !rest.contains('@') => rest,
        None if !typed.starts_with("s3:") => return Ok(None),
        _ => {
            let hint = "Write it as `s3://BUCKET/PREFIX --endpoint https://SERVER`, without credentials.";
            return Err(usage("This is not the address of a bucket.", hint));
        }
    };
    let (endpoint, region) = (options.endpoint.as_deref().map(url), options.region.clone());
    let address = format!("s3://{}", rest.trim_end_matches('/'));
    let ca_bundle = Profile::read().ca_bundle();
    Ok(Some(build!(Place { address, endpoint, region, ca_bundle, plain_http: options.plain_http })))
}

/// Adds what the environment says about a bucket that is new to this device.
fn complete(place: &mut Place) -> Result<(), Problem> {
    let first = |names: [&str; 2]| names.into_iter().find_map(variable);
    place.endpoint = place
        .endpoint
        .take()
        .or_else(|| first(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]).as_deref().map(url));
    place.region = place.region.take().or_else(|| first(["AWS_REGION", "AWS_DEFAULT_REGION"]));
    let profile = Profile::read();
    profile.complete(place);
    let hint = format!(
        "Type them at a terminal, use `--credentials FILE`, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. \
         The profile `{}` of ~/.aws has none.",
        safe(&profile.name)
    );
    place.credentials.as_ref().map(drop).ok_or_else(|| usage("A bucket needs credentials.", &hint))
}

/// The keys of a profile often open more than one bucket.
fn note_profile(client: &Client, place: &Place) {
    if let Some(profile) = place.bucket().map(|_| Profile::read()).filter(|it| it.opens(place)) {
        let name = safe(&profile.name);
        client.out.note(&format!(
            "Using the keys of the AWS profile `{name}`. All members that may write get them."
        ));
    }
}

fn given_credentials(options: &Bucket) -> Result<Option<Credentials>, Problem> {
    Ok(options.credentials.as_deref().map(credentials::of_file).transpose()?.or(options.entered.clone()))
}

fn found_credentials(are_known: bool) -> Option<Credentials> {
    credentials::of_variables().or_else(|| credentials::of_prompt(are_known))
}

/// Checks the directory of a disk, and writes nothing.
fn disk(typed: &Path, options: &StoreOptions) -> Result<Place, Problem> {
    if options.bucket != Bucket::default() {
        return Err(usage("These options are for a bucket.", "Write its address as `s3://BUCKET/PREFIX`."));
    }
    let dir = place::real(&std::path::absolute(typed).unwrap_or_else(|_| typed.to_owned()));
    let existing = place::to_read(dir.parent().filter(|_| !dir.exists()).unwrap_or(&dir))?;
    let address = dir.to_string_lossy();
    let mut mounts =
        MOUNTS.iter().filter(|top| dir.starts_with(top)).filter_map(|top| Path::new(top).parent());
    if mounts.any(|above| system::is_same_disk(above, existing.as_ref()))
        && !options.new
        && areas(&dir).next().is_none()
    {
        let hint = "Mount the disk. To use this directory as it is, add `--new`.";
        return Err(Problem::new(ProblemCode::Folder, format!("No disk is mounted at {existing}."), hint));
    }
    Ok(Place::new(address))
}

fn usage(what: &str, hint: &str) -> Problem {
    Problem::new(ProblemCode::Usage, what, hint)
}
