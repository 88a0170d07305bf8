//! Who may use the page (NODE-111).
//!
//! A link has a *token*, which a browser exchanges once for a *key*. Each is a file that is named
//! after its hash. So the command and the server need no lock, and the files reveal no secret.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use cs_daemon::Home;
use cs_folder::system::{create_private, write_private};

use crate::text::words::span;
use crate::web::scope::Scope;
use crate::web::secret;

const HOUR: Duration = Duration::from_secs(60 * 60);

/// How long a link works.
const TOKEN_LIMIT: Duration = HOUR;

/// How long a key works after its last use.
const KEY_LIMIT: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// How long a browser has to read the file that leads it to a link.
const OPENER_LIMIT: Duration = Duration::from_secs(2 * 60);

/// The tokens and keys of a state directory.
#[derive(Debug)]
pub(super) struct SignIns {
    /// A file here has the path of the file that leads a browser to its link, if there is one.
    tokens: PathBuf,
    /// A file here has the name of its browser.
    keys: PathBuf,
}

/// A browser that is signed in.
#[derive(Debug)]
pub(super) struct SignIn {
    pub(super) id: String,
    pub(super) browser: String,
    /// The time since its last use, to an hour.
    pub(super) unused_for: Duration,
}

impl SignIn {
    pub(super) fn last_use(&self) -> String {
        if self.unused_for < HOUR { "in the last hour".to_owned() } else { span(self.unused_for) + " ago" }
    }
}

/// The sign-in that a request comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Visitor {
    pub(super) id: String,
    pub(super) scope: Scope,
}

impl SignIns {
    pub(super) fn of(home: &Home) -> Self {
        let dir = home.path().join("web");
        Self { tokens: dir.join("tokens"), keys: dir.join("keys") }
    }

    pub(super) fn new_token(&self, scope: Scope) -> io::Result<String> {
        add(&self.tokens, scope, "")
    }

    /// Writes a file that leads a browser to a link, and that is removed with its token. Other users
    /// can read the arguments of a program, so the link itself must not be one.
    pub(super) fn write_opener(&self, dir: &Path, url: &str) -> io::Result<PathBuf> {
        let id = id_of(
            Scope::Everything,
            url.rsplit('#').next().and_then(|it| it.split('/').next()).unwrap_or_default(),
        );
        let opener = dir.join(format!("cosync-sign-in-{id:.8}.html"));
        fs::write(self.tokens.join(&id), opener.to_string_lossy().as_bytes())?;
        let text = format!("<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={url}\">\n");
        write_private(&opener, text.as_bytes()).map(|()| opener)
    }

    /// Uses a token up. Returns `None` if it is wrong, used or too old.
    pub(super) fn take_token(&self, token: &str) -> Option<Scope> {
        Scope::ALL.into_iter().find(|scope| {
            let file = self.tokens.join(id_of(*scope, token));
            let is_fresh = age(&file).is_some_and(|age| age < TOKEN_LIMIT);
            remove_opener(&file);
            fs::remove_file(file).is_ok() && is_fresh
        })
    }

    pub(super) fn new_key(&self, scope: Scope, browser: &str) -> io::Result<String> {
        let limit = if scope == Scope::Files { ", only files" } else { "" };
        add(&self.keys, scope, &format!("{browser}{limit}"))
    }

    /// Returns the sign-in with this key, and prolongs it.
    pub(super) fn check(&self, key: &str) -> Option<Visitor> {
        Scope::ALL.into_iter().find_map(|scope| {
            let id = id_of(scope, key);
            let file = self.keys.join(&id);
            if age(&file).filter(|age| *age < KEY_LIMIT)? > HOUR {
                let _ =
                    File::options().write(true).open(file).and_then(|it| it.set_modified(SystemTime::now()));
            }
            Some(Visitor { id, scope })
        })
    }

    /// Whether a sign-in still exists. Another process may end it.
    pub(super) fn has(&self, id: &str) -> bool {
        self.keys.join(id).exists()
    }

    pub(super) fn list(&self) -> Vec<SignIn> {
        let read = |file: PathBuf| {
            let (id, browser) = (file.file_name()?.to_str()?.to_owned(), fs::read_to_string(&file).ok()?);
            Some(SignIn { id, browser, unused_for: age(&file).filter(|age| *age < KEY_LIMIT)? })
        };
        let mut all: Vec<SignIn> = files(&self.keys).filter_map(read).collect();
        all.sort_by(|a, b| a.id.cmp(&b.id));
        all
    }

    /// Ends one sign-in.
    pub(super) fn end(&self, id: &str) -> io::Result<()> {
        files(&self.keys).filter(|file| file.ends_with(id)).try_for_each(fs::remove_file)
    }

    /// Ends all sign-ins, and all links that were not used.
    pub(super) fn end_all(&self) -> io::Result<()> {
        self.remove_openers();
        files(&self.tokens).chain(files(&self.keys)).try_for_each(fs::remove_file)
    }

    pub(super) fn remove_openers(&self) {
        files(&self.tokens).for_each(|file| remove_opener(&file));
    }

    /// Removes the files whose time is over.
    pub(super) fn sweep(&self) {
        let older = |dir, limit| files(dir).filter(move |file| age(file) > Some(limit));
        older(&self.tokens, OPENER_LIMIT).for_each(|file| remove_opener(&file));
        older(&self.tokens, TOKEN_LIMIT)
            .chain(older(&self.keys, KEY_LIMIT))
            .for_each(|it| _ = fs::remove_file(it));
    }
}

/// Names a browser by its `User-Agent`, for the list of sign-ins.
pub(super) fn browser(agent: &str) -> String {
    let first =
        |names: &[(&str, &'static str)]| names.iter().find(|(word, _)| agent.contains(word)).map(|it| it.1);
    let browser =
        first(&[("Firefox/", "Firefox"), ("Edg/", "Edge"), ("Chrome/", "Chrome"), ("Safari/", "Safari")]);
    let system = first(&[
        ("Android", "Android"),
        ("iPhone", "iOS"),
        ("Windows", "Windows"),
        ("Mac", "macOS"),
        ("Linux", "Linux"),
    ]);
    browser.unwrap_or("A browser").to_owned() + &system.map(|it| format!(" on {it}")).unwrap_or_default()
}

fn add(dir: &Path, scope: Scope, text: &str) -> io::Result<String> {
    let secret = secret();
    create_private(dir)?;
    write_private(&dir.join(id_of(scope, &secret)), text.as_bytes()).map(|()| secret)
}

/// Each scope has a hash of its own. So an older server, which knows no scopes, refuses a phone.
fn id_of(scope: Scope, secret: &str) -> String {
    let hash = match scope {
        Scope::Everything => blake3::hash(secret.as_bytes()),
        Scope::Files => blake3::derive_key("cosync 2026 sign-in for files", secret.as_bytes()).into(),
    };
    hash.to_string()
}

fn files(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn age(file: &Path) -> Option<Duration> {
    Some(file.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default())
}

fn remove_opener(token: &Path) {
    let _ = fs::read_to_string(token).and_then(fs::remove_file);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn make_older(dir: &Path, by: Duration) {
        for file in files(dir) {
            let time = file.metadata().unwrap().modified().unwrap() - by;
            File::options().write(true).open(file).unwrap().set_modified(time).unwrap();
        }
    }

    #[test]
    fn a_link_ends_after_an_hour_and_a_key_after_90_days_without_use() {
        let temp = tempfile::tempdir().unwrap();
        let sign_ins = SignIns::of(&Home::find(Some(temp.path().into())).unwrap());
        let [early, late] = [(); 2].map(|()| sign_ins.new_token(Scope::Files).unwrap());
        let key = sign_ins.new_key(Scope::Everything, "").unwrap();
        assert_eq!(sign_ins.take_token(&early), Some(Scope::Files));
        make_older(&sign_ins.tokens, TOKEN_LIMIT);
        assert_eq!(sign_ins.take_token(&late), None);
        for _ in 0..2 {
            make_older(&sign_ins.keys, KEY_LIMIT - HOUR);
            assert!(sign_ins.check(&key).is_some());
        }
        make_older(&sign_ins.keys, KEY_LIMIT);
        assert_eq!(sign_ins.check(&key), None);
    }
}
