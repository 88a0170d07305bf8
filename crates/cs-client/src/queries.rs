//! Queries that know the type of their answer, so that no caller matches on a response.

use cs_proto::api::{self, Call, Problem, ProblemCode, Response};

/// A call with one kind of answer.
pub trait Query {
    /// The answer.
    type Answer;

    /// Returns the call.
    fn into_call(self) -> Call;

    /// Returns `None` for a response of another kind.
    fn answer(response: Response) -> Option<Self::Answer>;
}

macro_rules! queries {
    ($($call:ident($query:ty) -> $response:ident($answer:ty),)*) => {$(
        impl Query for $query {
            type Answer = $answer;

            fn into_call(self) -> Call {
                Call::$call(self)
            }

            fn answer(response: Response) -> Option<$answer> {
                if let Response::$response(answer) = response { Some(answer) } else { None }
            }
        }
    )*};
}

queries! {
    Access(api::AccessQuery) -> Access(api::AccessReport),
    Attach(api::AttachQuery) -> Attached(api::Attached),
    Backups(api::BackupsQuery) -> Backups(api::Backups),
    Browse(api::BrowseQuery) -> Browse(api::BrowsePage),
    Follow(api::Follow) -> Successors(api::Successors),
    HeldPage(api::HeldQuery) -> HeldPage(api::HeldPage),
    Internet(api::InternetQuery) -> Internet(api::InternetUse),
    ListPage(api::ListQuery) -> ListPage(api::ListPage),
    Offer(api::OfferQuery) -> Recipient(api::Recipient),
    Overwrites(api::OverwritesQuery) -> Overwrites(api::MassOverwrites),
    Past(api::PastQuery) -> Past(api::PastPage),
    Rewind(api::Rewind) -> Rewound(api::Rewound),
    Serve(api::ServeQuery) -> ServerLine(api::ServerLine),
    Succeed(api::Succeed) -> Successor(Box<api::Successor>),
    Known(api::KnownQuery) -> Known(api::Known),
    Own(api::OwnQuery) -> Own(api::OwnDevices),
    Uses(api::UsesQuery) -> Uses(api::Uses),
}

/// Returns the problem of a reply that this program does not understand.
pub fn other_version() -> Problem {
    Problem::new(
        ProblemCode::Failed,
        "The running cosync has another version than this command.",
        "Restart it: `cosync down`, then `cosync up`.",
    )
}
