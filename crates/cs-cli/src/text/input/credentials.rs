//! Reads the keys and settings of a bucket, where the tools of AWS find them. No message quotes what was read.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{IsTerminal, Read, stderr, stdin};
use std::path::{Path, PathBuf};

use cs_folder::text;
use cs_proto::api::{Credentials, Place, Problem, ProblemCode};
use cs_proto::build;

use crate::system::place::plain;
use crate::text::input::values::at_home;

/// The most bytes of a file with credentials.
const MAX_FILE: usize = 1 << 20;

const DEFAULT: &str = "default";

/// The values of one section, by their names in upper case.
type Section = BTreeMap<String, String>;

/// The profile of `~/.aws` that `AWS_PROFILE` names, or the default one.
pub(crate) struct Profile {
    pub(crate) name: String,
    keys: Option<Credentials>,
    settings: Section,
}

impl Profile {
    /// Reads the files. One that cannot be read counts as empty, since the user has not named it.
    pub(crate) fn read() -> Self {
        let [config, credentials] =
            [("AWS_CONFIG_FILE", ".aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")].map(
                |(name, usual)| {
                    let path =
                        variable(name).map(PathBuf::from).or_else(|| Some(std::env::home_dir()?.join(usual)));
                    path.and_then(|path| File::open(path).and_then(bytes_of).ok()).unwrap_or_default()
                },
            );
        Self::new(profile_name(), &config, &credentials)
    }

    fn new(name: String, config: &[u8], credentials: &[u8]) -> Self {
        let [mut config, mut credentials] =
            [config, credentials].map(|it| sections_in(it).unwrap_or_default());
        let [mut settings, secrets] =
            [&mut config, &mut credentials].map(|it| it.remove(&name).unwrap_or_default());
        let keys = keys_in(&secrets).or_else(|_| keys_in(&settings)).ok();
        let services = settings.get("SERVICES").and_then(|it| config.remove(&format!("services {it}")));
        settings.extend(secrets.into_iter().chain(services.unwrap_or_default()));
        Self { name, keys, settings }
    }

    /// Whether a place has the keys of this profile.
    pub(crate) fn opens(&self, place: &Place) -> bool {
        self.keys.is_some() && place.credentials == self.keys
    }

    /// Fills in what a place lacks.
    pub(crate) fn complete(&self, place: &mut Place) {
        place.credentials = place.credentials.take().or(self.keys.clone());
        // A profile with other keys may be that of another provider.
        if self.keys.is_none() || self.opens(place) {
            let endpoint = self.settings.get("ENDPOINT_URL").map(|it| url(it));
            place.endpoint = place.endpoint.take().or(endpoint.clone());
            let region =
                self.settings.get("REGION").filter(|_| self.opens(place) || place.endpoint == endpoint);
            place.region = place.region.take().or(region.cloned());
        }
    }

    /// Returns the file with further certificates. The path is absolute, since the node reads it.
    pub(crate) fn ca_bundle(&self) -> Option<String> {
        let named = variable("AWS_CA_BUNDLE").or_else(|| self.settings.get("CA_BUNDLE").cloned())?;
        Some(std::path::absolute(at_home(Path::new(&named))).ok()?.to_string_lossy().into_owned())
    }
}

/// Providers show their endpoints without a scheme.
pub(crate) fn url(typed: &str) -> String {
    format!("{}{}", if typed.contains("://") { "" } else { "https://" }, typed.trim().trim_end_matches('/'))
}

/// Returns a variable of the environment, unless it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    Some(std::env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Returns the keys that variables hold or name. The default profile must not replace the keys of a bucket.
pub(crate) fn of_variables() -> Option<Credentials> {
    named(variable).ok().or_else(|| variable("AWS_PROFILE").and_then(|_| Profile::read().keys))
}

/// Reads a file, or standard input for `-`.
pub(crate) fn of_file(path: &Path) -> Result<Credentials, Problem> {
    let read = if path == "-" { bytes_of(stdin()) } else { File::open(path).and_then(bytes_of) };
    read.map_err(|error| plain(&error)).and_then(|it| credentials_in(&it, &profile_name())).map_err(|why| {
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
    let otherwise = match are_known {
        true => " (Enter keeps the present one)",
        false if Profile::read().keys.is_some() => " (Enter takes your default profile of AWS)",
        false => "",
    };
    eprint!("Access key ID{otherwise}: ");
    let key = stdin().lines().next()?.ok().filter(|key| !key.trim().is_empty())?;
    eprint!("Secret access key (not shown): ");
    Some(Credentials::new(key.trim(), console::Term::stderr().read_secure_line().ok()?.trim()))
}

/// Reads lines of `NAME=VALUE`, as in a shell script or in `~/.aws/credentials`. It takes the section of
/// the profile. For the default profile, the only section will do. Public for the fuzzer.
#[doc(hidden)]
pub fn credentials_in(bytes: &[u8], profile: &str) -> Result<Credentials, String> {
    let mut sections = sections_in(bytes)?;
    let section = match sections.remove(profile) {
        Some(section) => Some(section),
        None if sections.len() > 1 => sections.remove("").filter(|_| profile == DEFAULT),
        None if profile == DEFAULT || sections.is_empty() => {
            Some(sections.into_values().next().unwrap_or_default())
        }
        None => sections.remove(""),
    };
    keys_in(&section.ok_or("`AWS_PROFILE` names none of its profiles")?)
}

fn profile_name() -> String {
    variable("AWS_PROFILE").unwrap_or_else(|| DEFAULT.to_owned())
}

fn bytes_of(from: impl Read) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes).map(|_| bytes)
}

/// Returns the sections by their names. The lines before the first heading have the empty name.
fn sections_in(bytes: &[u8]) -> Result<BTreeMap<String, Section>, String> {
    if bytes.len() > MAX_FILE {
        return Err("it is longer than 1 MiB".to_owned());
    }
    let text = text::decode(bytes).map_err(|place| place.to_string())?;
    let (mut sections, mut section) = (BTreeMap::<_, Section>::new(), "");
    // The indentation of a line such as `sts =`. The deeper lines after it are about that service.
    let mut other_service = None;
    for line in text.lines().filter(|line| !line.trim().starts_with(['#', ';'])) {
        let depth = line.len() - line.trim_start().len();
        if let Some((name, _)) = line.trim().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            (section, other_service) = (name.trim_start_matches("profile ").trim(), None);
        } else if let Some((name, value)) = line.split_once('=')
            && other_service.is_none_or(|its| depth <= its)
        {
            let name = name.split_whitespace().last().unwrap_or_default().to_uppercase();
            let value = value.split(" #").next().unwrap_or_default().trim();
            other_service = (value.is_empty() && name != "S3").then_some(depth);
            if !value.is_empty() {
                sections.entry(section).or_default().insert(name, value.to_owned());
            }
        }
    }
    Ok(sections.into_iter().map(|(name, section)| (name.to_owned(), section)).collect())
}

fn keys_in(section: &Section) -> Result<Credentials, String> {
    named(|name| {
        let word = section.get(name)?.split_whitespace().next()?.trim_matches(['"', '\'']);
        (!word.is_empty()).then(|| word.to_owned())
    })
}

fn named(value: impl Fn(&str) -> Option<String>) -> Result<Credentials, String> {
    let [key, secret] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]
        .map(|name| value(name).ok_or(format!("it has no {name}")));
    Ok(build!(Credentials { key: key?, secret: secret?, token: value("AWS_SESSION_TOKEN") }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORK: &[u8] = b"[work]\naws_access_key_id = id\naws_secret_access_key = secret";

    #[test]
    fn the_only_section_is_not_taken_for_another_profile() {
        assert_eq!(credentials_in(WORK, "backup").unwrap_err(), "`AWS_PROFILE` names none of its profiles");
        assert_eq!(credentials_in(WORK, DEFAULT), Ok(Credentials::new("id", "secret")));
    }

    #[test]
    fn a_profile_completes_a_place_unless_that_has_other_keys() {
        let config = b"[profile work]\nregion = here # new\nservices = own\n\
            [services own]\ns3 =\n  endpoint_url = s3.test/\nsts =\n  endpoint_url = sts.test";
        let completed = |name: &str, credentials| {
            let mut place = build!(Place { credentials });
            Profile::new(name.to_owned(), config, WORK).complete(&mut place);
            [place.credentials.map(|it| it.key), place.endpoint, place.region].map(Option::unwrap_or_default)
        };
        assert_eq!(completed("work", None), ["id", "https://s3.test", "here"]);
        assert_eq!(completed("work", Some(Credentials::new("other", "x"))), ["other", "", ""]);
        assert_eq!(completed(DEFAULT, None), ["", "", ""]);
    }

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
