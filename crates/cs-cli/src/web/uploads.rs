//! Passes the pieces of a browser's files to the node, which writes them into the folder (NODE-112).

use cs_client::other_version;
use cs_folder::RelPath;
use cs_proto::api::{BrowseQuery, Call, Problem, ProblemCode, Response, Space, Upload, Uploaded, UserFile};
use cs_proto::build;
use maud::{Html, html};

use crate::web::route::Route;
use crate::web::sign_ins::Visitor;
use crate::web::widgets::icon;
use crate::web::{Shared, editing};

/// The header that describes a piece: `/files/SPACE/PATH?size=…&modified=…&offset=…`.
pub(super) const PIECE: &str = "x-cosync-piece";

/// The most bytes of a piece. nginx allows no more by default.
pub(super) const PIECE_BYTES: usize = 1 << 20;

/// Returns the buttons that upload into a directory, if this device can write there.
pub(super) fn buttons(space: &Space, dir: &str) -> Html {
    let place = Route::new("files", &space.id, dir);
    html! {
        @if editing::is_possible(space, dir) {
            label.button.primary { (icon("up")) "Upload" input.unseen type="file" multiple data-upload=(place); }
            // With these types, a phone opens its camera roll.
            label.button.phone {
                "Photos" input.unseen type="file" accept="image/*,video/*" multiple data-upload=(place);
            }
        }
    }
}

pub(super) async fn take(
    node: &Shared,
    sign_in: &Visitor,
    piece: &str,
    bytes: Vec<u8>,
) -> Result<Uploaded, Problem> {
    let route = Route::read(piece);
    sign_in.scope.check_path(&route.path)?;
    let [Ok(size), Ok(modified_unix_ms), Ok(offset)] =
        ["size", "modified", "offset"].map(|it| route.value(it).parse())
    else {
        return Err(Problem::new(
            ProblemCode::Usage,
            "The browser sent an invalid piece.",
            "Reload the page.",
        ));
    };
    if let (0, Ok(path)) = (offset, RelPath::new(&*route.path)) {
        editing::check_synced(&node.space(&route.id).await?, &path, false)?;
    }
    // The same file of the same browser has the same number, also after the page was loaded again.
    let mut number = [0; 8];
    let identity = format!("{}{}", sign_in.id, route.with("offset", ""));
    blake3::Hasher::new().update(identity.as_bytes()).finalize_xof().fill(&mut number);
    let piece = build!(Upload {
        space: Some(route.id.clone()),
        upload: u64::from_le_bytes(number),
        offset,
        bytes,
        path: Some(target(node, &route).await?),
        file: Some(build!(UserFile { size, modified_unix_ms })),
    });
    match node.call(Call::Upload(piece)).await? {
        Response::Uploaded(uploaded) => Ok(uploaded),
        _ => Err(other_version()),
    }
}

/// Returns the path for a file. The folder sees only the names on its disk. So if a numbered name is
/// that of a file which is elsewhere, the numbers go on behind it here.
async fn target(node: &Shared, route: &Route) -> Result<String, Problem> {
    let (mut path, mut is_any_absent) = (route.path.clone(), false);
    for number in 2.. {
        let query = build!(BrowseQuery { space: Some(route.id.clone()), path: path.clone(), limit: 1 });
        let Some(entry) = node.line().query(query).await?.top else { break };
        is_any_absent |= entry.elsewhere || entry.pending;
        let next =
            RelPath::new(&*route.path).and_then(|it| it.labelled(&number.to_string())).map_err(|_| {
                Problem::new(
                    ProblemCode::Usage,
                    "This name is taken, and too long for a number.",
                    "Rename the file.",
                )
            })?;
        path = String::from_utf8_lossy(next.as_bytes()).into_owned();
    }
    Ok(if is_any_absent { path } else { route.path.clone() })
}
