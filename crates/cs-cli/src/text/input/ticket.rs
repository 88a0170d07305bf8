//! Reads codes, invitations and recovery keys as people type and paste them.

use std::path::PathBuf;

use cs_engine::check_ticket;
use cs_proto::api::{Problem, ProblemCode};
use cs_proto::ticket::TicketWith;

use crate::text::input::values::at_home;

/// Number of letters and digits in a code.
const CODE: usize = 10;

/// Words that may stand before a code if the whole command was pasted.
const COMMAND: [&str; 4] = ["$", "cosync", "join", "keep"];

/// Normalises a code or invitation. Removes dashes, quotes, brackets, blanks and a final dot, and
/// adds a prefix that is missing.
pub(crate) fn tidy(typed: &str) -> String {
    let bare: String = typed.chars().filter(char::is_ascii_alphanumeric).collect();
    if bare.len() == CODE {
        return bare;
    }
    let bare = bare.to_ascii_lowercase();
    // Other texts stay as typed, so that the error can show them.
    let is_record = |body: &str| body.len() > 4 * CODE;
    match bare.strip_prefix("cosyncrecovery").or_else(|| bare.strip_prefix("cosync")) {
        Some(body) if bare.starts_with("cosyncrecovery") => format!("cosync-recovery:{body}"),
        Some(body) if is_record(body) => format!("cosync:{body}"),
        None if is_record(&bare) => format!("cosync:{bare}"),
        _ => typed.trim().to_owned(),
    }
}

/// Returns the code or invitation of a `join`, and its folder if there is one.
///
/// # Errors
/// If the words have no code, or more than a code and a folder.
pub(crate) fn and_folder(
    invitation: &str,
    dir: Option<PathBuf>,
    more: &[String],
) -> Result<(String, Option<PathBuf>), Problem> {
    let ticket = tidy(invitation);
    let (ticket, dir) = if more.is_empty() && check_ticket(&ticket).is_ok() {
        (ticket, dir)
    } else {
        let dir = dir.iter().map(|dir| dir.to_string_lossy().into_owned());
        let words: Vec<String> =
            std::iter::once(invitation.to_owned()).chain(dir).chain(more.iter().cloned()).collect();
        let (ticket, left) = take(&words)?;
        if let Some(word) = left.get(1) {
            return Err(unexpected(word));
        }
        (ticket, left.first().map(|dir| at_home(dir.as_ref())))
    };
    match &dir {
        Some(name) if name.as_os_str() == "DIR" && !name.exists() => Err(Problem::new(
            ProblemCode::Usage,
            "`DIR` stands for one of your folders.",
            "Name the folder for the files, such as `~/notes`. It is created if it is missing.",
        )),
        _ => Ok((ticket, dir)),
    }
}

/// The same as `and_folder`, for commands without a folder.
pub(crate) fn alone(invitation: &str, more: &[String]) -> Result<String, Problem> {
    let words: Vec<String> = std::iter::once(invitation.to_owned()).chain(more.iter().cloned()).collect();
    let (ticket, left) = take(&words)?;
    left.first().map_or(Ok(ticket), |word| Err(unexpected(word)))
}

/// Returns the line of a server from the words of an `attach`, which may be the whole command.
pub(crate) fn of_server(words: &[String]) -> String {
    let pasted = words.concat();
    tidy(pasted.rfind("cosync:").map_or(pasted.as_str(), |at| &pasted[at..]))
}

/// Quotation marks that may be copied along with a command.
const QUOTES: [char; 7] = ['`', '"', '\'', '“', '”', '‘', '’'];

/// Takes a code or an invitation from the first words, and returns the other words.
fn take(typed: &[String]) -> Result<(String, Vec<String>), Problem> {
    let is_command = |word: &&str| COMMAND.contains(&word.trim_start_matches(QUOTES));
    let mut words: Vec<&str> = match typed {
        // The whole command was pasted in quotes.
        [first, ..] if first.split_whitespace().next().is_some_and(|word| is_command(&word)) => first
            .trim_matches(QUOTES)
            .split_whitespace()
            .chain(typed.iter().skip(1).map(String::as_str))
            .collect(),
        _ => typed.iter().map(String::as_str).collect(),
    };
    let before = words.iter().take_while(|word| is_command(word)).count();
    words.drain(..before);
    // Blanks may split a code into several words. Words are joined only if they have the same case.
    let is_mixed = |words: &[&str]| {
        let has = |is_it: fn(&char) -> bool| words.iter().any(|word| word.chars().any(|c| is_it(&c)));
        has(char::is_ascii_uppercase) && has(char::is_ascii_lowercase)
    };
    for count in (1..=words.len()).take_while(|count| *count == 1 || !is_mixed(&words[..*count])) {
        let ticket = tidy(&words[..count].concat());
        if check_ticket(&ticket).is_ok() {
            return Ok((ticket, words[count..].iter().map(|&word| word.to_owned()).collect()));
        }
    }
    let first = words.first().copied().unwrap_or_default();
    Err(check_ticket(&tidy(first)).err().unwrap_or_else(|| unexpected(first)))
}

/// Returns the problem for a word that is neither part of the code nor the folder.
fn unexpected(word: &str) -> Problem {
    Problem::new(
        ProblemCode::Usage,
        format!("`{word}` is neither part of the code nor the folder."),
        "Type the code, then one folder. Put a folder with blanks in its name in quotes.",
    )
}

/// Whether an invitation leads through the BitTorrent DHT.
pub(crate) fn is_by_internet(invitation: &str) -> bool {
    invitation.parse().is_ok_and(|ticket: TicketWith| ticket.internet)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cs_identity::SecretKey;
    use cs_proto::ticket::Ticket;

    fn words(typed: &[&str]) -> Vec<String> {
        typed.iter().map(|&word| word.to_owned()).collect()
    }

    #[test]
    fn a_code_is_read_however_it_was_typed_or_pasted() {
        for (typed, left) in [
            (&["K7Q2M-9XH4T"][..], &[][..]),
            (&["k7q2m9xh4t", "notes"], &["notes"]),
            (&["K7Q2M–9XH4T"], &[]),
            (&["K7Q2M — 9XH4T"], &[]),
            (&["\u{201c}K7Q2M-9XH4T\u{201d}."], &[]),
            (&["K7Q2M", "9XH4T", "~/notes"], &["~/notes"]),
            (&["K7Q2M", "-", "9XH4T"], &[]),
            (&["cosync join K7Q2M-9XH4T ~/notes"], &["~/notes"]),
            (&["cosync", "join", "K7Q2M-9XH4T", "notes"], &["notes"]),
            (&["$", "cosync", "keep", "K7Q2M-9XH4T"], &[]),
        ] {
            let (code, rest) = take(&words(typed)).unwrap_or_else(|problem| panic!("{typed:?}: {problem:?}"));
            assert_eq!((code.to_uppercase().as_str(), rest), ("K7Q2M9XH4T", words(left)), "{typed:?}");
        }
    }

    #[test]
    fn an_invitation_needs_neither_its_prefix_nor_one_line() {
        let inviter = SecretKey::from_bytes([7; 32]).node_id();
        let addrs = vec!["192.0.2.1:4040".parse().unwrap()];
        let ticket = Ticket { inviter, secret: [9; 16], addrs, bootstrap: Vec::new() }.to_string();
        let (head, tail) = ticket.split_at(40);
        for typed in [
            &[ticket.as_str(), "dir"][..],
            &[&format!("<{ticket}>"), "dir"],
            &[&format!("\"{ticket}\"."), "dir"],
            &[&ticket["cosync:".len()..], "dir"],
            &[&ticket.to_uppercase(), "dir"],
            &[head, tail, "dir"],
            &[&format!("{head}\u{ad}\n{tail}"), "dir"],
            &["cosync", "join", &ticket, "dir"],
        ] {
            assert_eq!(take(&words(typed)), Ok((ticket.clone(), words(&["dir"]))), "{typed:?}");
        }
        let damaged = ticket.replace(&ticket[60..62], "zz");
        assert!(take(&words(&[&damaged, "dir"])).unwrap_err().message.contains("damaged"));
    }

    #[test]
    fn the_folder_is_the_one_argument_after_the_code() {
        let read = |dir: &str, more: &[&str]| and_folder("K7Q2M-9XH4T", Some(dir.into()), &words(more));
        assert_eq!(read("notes", &[]).unwrap().1, Some("notes".into()));
        assert_eq!(and_folder("K7Q2M-9XH4T", None, &[]).unwrap().1, None);
        let halves = and_folder("K7Q2M", Some("9XH4T".into()), &words(&["my notes"])).unwrap();
        assert_eq!(halves, ("K7Q2M9XH4T".to_owned(), Some("my notes".into())));
        assert!(read("my", &["notes"]).unwrap_err().message.contains("`notes`"));
        assert!(read("DIR", &[]).unwrap_err().message.contains("stands for"));
        assert!(alone("K7Q2M-9XH4T", &words(&["notes"])).is_err());
    }

    #[test]
    fn a_text_that_is_not_a_code_is_refused() {
        for typed in [&["hello"][..], &[""], &[], &["K7Q2M-9XH4"], &["cosync", "join"], &["./notes", "dir"]] {
            assert_eq!(take(&words(typed)).unwrap_err().code, ProblemCode::BadInvitation, "{typed:?}");
        }
        // The name of the folder must not be read as the second half of the code.
        assert!(take(&words(&["ABCDE", "notes"])).unwrap_err().message.contains("too short"));
    }
}
