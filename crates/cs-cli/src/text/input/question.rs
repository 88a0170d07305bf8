//! Questions to the person at the terminal or at the page.

use std::io::{IsTerminal, stderr, stdin, stdout};

use crate::system;
use crate::text::dialogue::{self, Choices};
use crate::text::output::Output;
use crate::text::words;

pub(crate) fn is_at_terminal() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Whether there is a person to ask.
pub(crate) fn is_possible() -> bool {
    dialogue::is_open() || is_at_terminal()
}

/// Whether a person is at the terminal, and would not see a question.
pub(crate) fn is_hidden() -> bool {
    !is_possible() && stdin().is_terminal() && !system::is_background_job()
}

/// Whether to ask what a command can do without. That is not so if a program takes its output.
pub(crate) fn is_welcome(out: Output) -> bool {
    !out.is_json() && is_at_terminal() && stdout().is_terminal() && !system::is_background_job()
}

/// Asks a question, and returns whether the answer is yes. `None` without a terminal or a page.
pub(crate) fn confirm(question: &str) -> Option<bool> {
    if dialogue::is_open() {
        return Some(dialogue::ask(question, &[("yes", "Yes")]).is_some());
    }
    is_at_terminal().then(|| matches!(read(&format!("{question} [y/N]")).as_deref(), Some("y" | "yes")))
}

/// Asks at the terminal, if that [`is_welcome`]. Enter means `default`, and no answer means no.
pub(crate) async fn offer(out: Output, question: &str, default: bool) -> bool {
    let (keys, words) = if default { ("[Y/n]", ["yes", "no"]) } else { ("[y/N]", ["no", "yes"]) };
    is_welcome(out) && one_of(&format!("{question} {keys}"), &words).await == Some("yes")
}

/// Returns the word of the choice that the person makes, or `None` if they cancel.
pub(crate) async fn choose(question: &str, choices: Choices) -> Option<&'static str> {
    if dialogue::is_open() {
        return dialogue::ask(question, choices);
    }
    let all = [choices, &[("cancel", "Cancel")]].concat();
    eprint!("{}", words::wrapped(question));
    all.iter().for_each(|(word, label)| eprintln!("  {word:.1}  {label}"));
    let words: Vec<&str> = all.iter().map(|(word, _)| *word).collect();
    one_of(&format!("Type one of these letters [{:.1}]", words[0]), &words).await.filter(|it| *it != "cancel")
}

/// Asks until the answer is the beginning of a word. So Enter chooses the first.
async fn one_of(prompt: &str, words: &[&'static str]) -> Option<&'static str> {
    loop {
        let typed = line(prompt).await?;
        if let Some(word) = words.iter().find(|word| word.starts_with(&typed)) {
            return Some(word);
        }
    }
}

/// Reads an answer on another thread, so that a node in this process still notices Ctrl-C.
pub(crate) async fn line(prompt: &str) -> Option<String> {
    let prompt = prompt.to_owned();
    tokio::task::spawn_blocking(move || read(&prompt)).await.ok()?
}

/// Returns the answer in lower case, or `None` at the end of the input.
fn read(prompt: &str) -> Option<String> {
    eprint!("{prompt} ");
    let mut answer = String::new();
    if stdin().read_line(&mut answer).unwrap_or(0) == 0 {
        eprintln!();
        return None;
    }
    Some(answer.trim().to_lowercase())
}
