//! Struct expressions for types that may gain fields.

/// Builds a `#[non_exhaustive]` struct of this API, for which other crates cannot write a struct
/// expression. Fields that are not named come from `..base`, or else have their default value.
///
/// ```
/// use cs_proto::{api::Stays, build};
///
/// let path = "notes.md".to_owned();
/// let stays = build!(Stays { path, changed: true });
/// let stays = build!(Stays { why: "it is open".to_owned(), ..stays });
/// assert_eq!((&*stays.path, &*stays.why, stays.changed), ("notes.md", "it is open", true));
/// ```
#[macro_export]
macro_rules! build {
    ($type:path { $($field:ident $(: $value:expr)?),+ $(,)? }) => {
        $crate::build!($type { $($field $(: $value)?,)+ ..Default::default() })
    };
    ($type:path { $($field:ident $(: $value:expr)?,)+ ..$base:expr }) => {{
        let mut built: $type = $base;
        $(built.$field = $crate::build!(@value $field $($value)?);)+
        built
    }};
    (@value $field:ident) => { $field };
    (@value $field:ident $value:expr) => { $value };
}
