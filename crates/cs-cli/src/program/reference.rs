//! The page `commands.md` of the manual, made from the texts of `--help`.

use clap::{Arg, Command, CommandFactory};

use crate::commands::args::Args;
use crate::program::overview::OVERVIEW;

const HEAD: &str = "\
# Commands

<!-- Do not edit. This rewrites the page: cargo run -q -- man >crates/cs-node/manual/commands.md -->

`cosync help COMMAND` prints the same texts. [Words and values](words.md) explains the terms, and how
to write names, paths and times. Without `--space`, a command uses the space of the current directory, or
the only one. Outside the folders, a listing covers all spaces. `pause` and `resume` cover all everywhere.

| To | Use |
|---|---|
| Begin | [share](#cosync-share), [join](#cosync-join) |
";

/// Returns the page as Markdown.
pub(crate) fn page() -> String {
    let mut root = Args::command();
    root.build();
    let mut page = HEAD.to_owned();
    for (purpose, names) in OVERVIEW.lines().filter_map(|line| line.trim().split_once("  ")) {
        let links: Vec<String> = names.split_whitespace().map(|it| format!("[{it}](#cosync-{it})")).collect();
        page += &format!("| {purpose} | {} |\n", links.join(", "));
    }
    page +=
        &format!("\n## Options of all commands\n{}", table(shown(&root).filter(|arg| arg.is_global_set())));
    let starting: Vec<&Arg> =
        root.find_subcommand("up").into_iter().flat_map(shown).filter(is_starting).collect();
    page += &format!(
        "\n## Options for starting cosync\n\nThey change the [settings](settings.md), so later starts keep them.\n{}",
        table(starting.into_iter())
    );
    page + &sections(&root)
}

/// Describes all commands below this one.
fn sections(parent: &Command) -> String {
    let commands = parent.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help");
    commands.map(|command| section(command) + &sections(command)).collect()
}

fn section(command: &Command) -> String {
    let name = command.get_bin_name().unwrap_or_default();
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    let paragraphs: String = about.split("\n\n").map(|it| format!("\n{}\n", sentence(it))).collect();
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    let is_own = |arg: &&Arg| !is_starting(arg) && !["home", "json", "help"].contains(&arg.get_id().as_str());
    let mut text = format!("\n## {name}\n{paragraphs}\n```text\n{usage}\n```\n");
    text += &table(shown(command).filter(is_own));
    if shown(command).any(|arg| is_starting(&arg)) {
        text += "\nIt also takes the [options for starting cosync](#options-for-starting-cosync).\n";
    }
    text
}

fn shown(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set())
}

/// Whether an argument is an option for the start of cosync.
fn is_starting(arg: &&Arg) -> bool {
    arg.get_help_heading().is_some_and(|heading| heading.starts_with("Options for starting"))
}

fn table<'a>(args: impl Iterator<Item = &'a Arg>) -> String {
    let row =
        |arg| format!("| `{}` | {} |\n", typed(arg).replace('|', "\\|"), meaning(arg).replace('|', "\\|"));
    let rows: String = args.map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| Argument | Meaning |\n|---|---|\n{rows}") }
}

/// Returns an argument as it is typed: `-s, --space NAME`.
fn typed(arg: &Arg) -> String {
    let longs = arg.get_long_and_visible_aliases().into_iter().flatten().map(|long| format!("--{long}"));
    let names: Vec<String> =
        arg.get_short().map(|short| format!("-{short}")).into_iter().chain(longs).collect();
    let values = arg.get_value_names().filter(|_| arg.get_action().takes_values()).unwrap_or_default();
    format!("{} {}", names.join(", "), values.iter().map(|it| it.as_str()).collect::<Vec<_>>().join(" "))
        .trim()
        .to_owned()
}

fn meaning(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut text = sentence(&help.replace(" [default: ", ". Default: ").replace('\n', " "));
    if help.contains(" [default: ") {
        text = text.replace("].", ".");
    }
    if arg.get_action().takes_values() {
        for value in arg.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
            let help = value
                .get_help()
                .map_or_else(|| ".".to_owned(), |it| format!(": {}", sentence(&it.to_string())));
            text += &format!(" `{}`{help}", value.get_name());
        }
        for value in arg.get_default_values() {
            text += &format!(" Default: {}.", value.to_string_lossy());
        }
    }
    text
}

/// Ends a text with a full stop, which clap leaves out.
fn sentence(text: &str) -> String {
    format!("{}.", text.trim().trim_end_matches('.'))
}
