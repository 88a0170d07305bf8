//! A shared text editor for a Unix terminal: `editor DIR`, and on each further device `editor DIR INVITATION`.
//! It works offline. Ctrl-Z undoes your last key, Ctrl-Y redoes it, and Ctrl-C ends.

use std::io::{BufRead, Write, stdin, stdout};
use std::process::Command;

use cs_node::{Access, Cursor, Error, Node, Patch, Space, Text};
use tokio::sync::mpsc;

/// The arrow keys arrive as the control keys of Emacs.
const UP: char = '\x10';
const DOWN: char = '\x0e';
const RIGHT: char = '\x06';
const LEFT: char = '\x02';

#[derive(Default)]
struct View {
    text: Vec<char>,
    /// The version of `text`. Keys apply to it, although others may have typed since.
    version: String,
    cursor: usize,
    others: Vec<usize>,
}

impl View {
    /// Moves the cursor, or returns the edit for a key.
    fn press(&mut self, key: char) -> Option<Patch> {
        let splice = |index, count, text| Some(Patch::Splice { place: String::new(), index, count, text });
        let (before, after) = self.text.split_at(self.cursor);
        match key {
            LEFT => self.cursor = self.cursor.saturating_sub(1),
            RIGHT => self.cursor += after.len().min(1),
            UP => self.cursor = before.iter().rposition(|it| *it == '\n').unwrap_or(0),
            DOWN => self.cursor += after.iter().position(|it| *it == '\n').map_or(after.len(), |at| at + 1),
            '\x7f' => return splice(self.cursor.checked_sub(1)?, 1, String::new()),
            _ if key == '\n' || !key.is_control() => return splice(self.cursor, 0, key.into()),
            _ => {}
        }
        None
    }

    fn patch(&mut self, patch: Patch, is_own: bool) {
        match patch {
            Patch::Splice { index, count, text, .. } => {
                self.text.splice(index..index + count, text.chars());
                if is_own || self.cursor > index {
                    let behind = if is_own { 0 } else { self.cursor.saturating_sub(index + count) };
                    self.cursor = index + text.chars().count() + behind;
                }
            }
            Patch::Set { value, .. } => self.text = value.as_str().unwrap_or_default().chars().collect(),
            _ => {}
        }
        self.cursor = self.cursor.min(self.text.len());
    }

    /// Returns the text with `▏` at the own cursor, and `┆` at those of others.
    fn screen(&self) -> String {
        let mut screen = String::new();
        for at in 0..=self.text.len() {
            screen.extend(self.others.contains(&at).then_some('┆'));
            screen.extend((at == self.cursor).then_some('▏'));
            // Others must not send commands to this terminal.
            screen.extend(self.text.get(at).filter(|it| **it == '\n' || !it.is_control()));
        }
        screen
    }
}

pub(crate) async fn edit(
    space: Space,
    mut keys: mpsc::Receiver<char>,
    show: impl Fn(String),
) -> Result<(), Error> {
    let me = space.node().status().await?.node;
    let doc = space.doc_or_default::<Text>("text.json").await?;
    let (mut changes, mut presence) = (doc.changes().await?, doc.presence::<()>());
    let first = doc.read().await?;
    let mut view = View { text: first.chars().collect(), version: first.version().into(), ..View::default() };
    loop {
        show(view.screen());
        let mut typed = None;
        tokio::select! {
            key = keys.recv() => match key {
                None | Some('\x03') => return Ok(()),
                Some('\x1a') => _ = doc.undo().await?,
                Some('\x19') => _ = doc.redo().await?,
                Some(key) => typed = view.press(key),
            },
            change = changes.recv() => drop(change?),
            others = presence.recv() => {
                view.others = others?.iter().flat_map(|it| &it.cursors).map(|it| it.index).collect();
                continue;
            }
        }
        let news = doc.apply(&view.version, typed).await?;
        for change in news.changes {
            change.patches.into_iter().for_each(|patch| view.patch(patch, change.author == me));
        }
        view.version = news.at;
        // This fails if the text has just become shorter. That change comes next.
        let _ = presence.show(&(), &[Cursor::new("", view.cursor)]).await;
    }
}

pub(crate) fn read_keys(input: impl BufRead, keys: &mpsc::Sender<char>) -> Option<()> {
    let mut bytes = Vec::new();
    for byte in input.bytes() {
        let byte = byte.ok()?;
        // Esc alone does nothing.
        if bytes == [0x1b] && byte != b'[' {
            bytes.clear();
        }
        bytes.push(byte);
        match bytes[..] {
            [0x1b, b'[', arrow @ b'A'..=b'D'] => {
                keys.blocking_send([UP, DOWN, RIGHT, LEFT][usize::from(arrow - b'A')]).ok()?
            }
            [0x1b] | [0x1b, b'['] | [0x1b, b'[', .., b'0'..=b';'] => continue,
            _ if str::from_utf8(&bytes).is_err_and(|it| it.error_len().is_none()) => continue,
            _ => keys.blocking_send(String::from_utf8_lossy(&bytes).chars().next()?).ok()?,
        }
        bytes.clear();
    }
    None
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let node = Node::open(args.next().ok_or("usage: editor DIR [INVITATION]")?).await?;
    let space = match (node.space("editor").await?, args.next()) {
        (Some(space), _) => space,
        (None, Some(invitation)) => node.join(&invitation).await?,
        (None, None) => node.create("editor").await?,
    };
    let invitation = space.invite(Access::Write).await.unwrap_or_default();
    let (typed, keys) = mpsc::channel(64);
    Command::new("stty").args(["-icanon", "-echo", "-isig"]).status()?;
    std::thread::spawn(move || read_keys(stdin().lock(), &typed));
    let ended =
        edit(space, keys, |screen| _ = writeln!(stdout(), "\x1b[H\x1b[J{invitation}\n\n{screen}")).await;
    Command::new("stty").arg("sane").status()?;
    Ok(ended.and(node.close().await)?)
}
