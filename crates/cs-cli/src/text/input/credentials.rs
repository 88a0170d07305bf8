//! Reads the keys of a bucket. No message quotes what was read.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{IsTerminal, Read, stderr, stdin};
use std::path::Path;

use cs_folder::text;
use cs_proto::api::{Credentials, Problem, ProblemCode};
use cs_proto::build;

use crate::system::place::plain;

/// The most bytes of a file with credentials.
const MAX_FILE: usize = 1 << 20;

/// Returns a variable of the environment, unless it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    Some(std::env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty())
}

pub(crate) fn of_variables() -> Option<Credentials> {
    named(variable).ok()
}

/// Reads a file, or standard input for `-`.
pub(crate) fn of_file(path: &Path) -> Result<Credentials, Problem> {
    let mut bytes = Vec::new();
    let mut fill = |from: &mut dyn Read| from.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes);
    let read =
        if path == "-" { fill(&mut stdin()) } else { File::open(path).and_then(|mut it| fill(&mut it)) };
    let profile = variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
    read.map_err(|error| plain(&error)).and_then(|_| credentials_in(&bytes, &profile)).map_err(|why| {
        let hint = "It needs the lines `AWS_ACCESS_KEY_ID=…` and `AWS_SECRET_ACCESS_KEY=…`.";
        Problem::new(
            ProblemCode::Usage,
            format!("The file with the credentials cannot be used: {why}."),
            hint,
        )
    })
}

/// Asks at the terminal. `None` without one, or after an empty answer.
pub(crate) fn of_prompt(are_known: bool) -> Option<Credentials> {
    (stdin().is_terminal() && stderr().is_terminal()).then_some(())?;
    eprint!("Access key ID{}: ", if are_known { " (Enter keeps the present one)" } else { "" });
    let key = stdin().lines().next()?.ok().filter(|key| !key.trim().is_empty())?;
    eprint!("Secret access key (not shown): ");
    Some(Credentials::new(key.trim(), console::Term::stderr().read_secure_line().ok()?.trim()))
}

/// Reads lines of `NAME=VALUE`, as in a shell script or in `~/.aws/credentials`. Of several sections, it
/// takes that of the profile. Public for the fuzzer.
#[doc(hidden)]
pub fn credentials_in(bytes: &[u8], profile: &str) -> Result<Credentials, String> {
    if bytes.len() > MAX_FILE {
        return Err("it is longer than 1 MiB".to_owned());
    }
    let text = text::decode(bytes).map_err(|place| place.to_string())?;
    let (mut sections, mut section) = (BTreeMap::<_, BTreeMap<_, _>>::new(), "default");
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            section = name.trim_start_matches("profile ").trim();
        } else if let Some((name, value)) = line.split_once('=') {
            let name = name.split_whitespace().last().unwrap_or_default().to_uppercase();
            let value = value.split_whitespace().next().unwrap_or_default().trim_matches(['"', '\'']);
            sections.entry(section).or_default().insert(name, value);
        }
    }
    let values = match sections.len() {
        0 | 1 => sections.into_values().next().unwrap_or_default(),
        _ => {
            sections.remove(profile).ok_or("it has several profiles, and `AWS_PROFILE` names none of them")?
        }
    };
    named(|name| values.get(name).filter(|value| !value.is_empty()).map(|value| (*value).to_owned()))
}

fn named(value: impl Fn(&str) -> Option<String>) -> Result<Credentials, String> {
    let [key, secret] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]
        .map(|name| value(name).ok_or(format!("it has no {name}")));
    Ok(build!(Credentials { key: key?, secret: secret?, token: value("AWS_SESSION_TOKEN") }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_read_as_people_save_them() {
        for text in [
            "\u{feff}AWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY=a/b=\r\n",
            "export AWS_ACCESS_KEY_ID='id' # new\nexport AWS_SECRET_ACCESS_KEY=\"a/b=\"\n# AWS_ACCESS_KEY_ID=old",
            "[work]\naws_access_key_id = id\naws_secret_access_key = a/b=\n[default]\naws_access_key_id = other",
        ] {
            assert_eq!(credentials_in(text.as_bytes(), "work"), Ok(Credentials::new("id", "a/b=")), "{text}");
        }
        assert_eq!(
            credentials_in(b"AWS_ACCESS_KEY_ID=id", "").unwrap_err(),
            "it has no AWS_SECRET_ACCESS_KEY"
        );
    }
}
