//! The kinds of files that are recognised by their names.

/// What the name of a file says about its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Prose, lists and logs. Each line stands for itself.
    Notes,
    /// A log with a JSON value in each line. It is not JSON, even while it has only one line.
    JsonLines,
    Table,
    Yaml,
    Toml,
    /// Source code, and all that is not known. A line may depend on its neighbours.
    Code,
}

/// Names in lower case, in which `*` stands for any text. The first match decides.
const KINDS: [(Kind, &str); 8] = [
    (
        Kind::Code,
        "cmakelists.txt cmakecache.txt meson_options.txt requirements*.txt constraints*.txt robots.txt",
    ),
    (Kind::Notes, "*.md *.markdown *.mdown *.mkd *.txt *.text *.org *.rst *.adoc *.asciidoc *.wiki *.norg"),
    (
        Kind::Notes,
        "*.todo *.taskpaper *.list readme todo notes changelog news authors .gitignore .cosyncignore",
    ),
    (Kind::Notes, "*.log .*_history"),
    (Kind::JsonLines, "*.jsonl *.ndjson"),
    (Kind::Table, "*.csv *.tsv"),
    (Kind::Yaml, "*.yaml *.yml *.cff .clang-format .clang-tidy .condarc pubspec.lock"),
    (Kind::Toml, "*.toml cargo.lock poetry.lock uv.lock pipfile"),
];

impl Kind {
    pub(crate) fn of(path: &str) -> Self {
        let name = path.rsplit('/').next().unwrap_or(path).to_ascii_lowercase();
        let matches = |pattern: &str| match pattern.split_once('*') {
            Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
            None => name == pattern,
        };
        let found = KINDS.iter().find(|(_, patterns)| patterns.split(' ').any(matches));
        found.map_or(Self::Code, |(kind, _)| *kind)
    }
}

/// Returns the character that begins a heading in a note with this name.
pub(crate) fn heading_mark(path: &str) -> char {
    match path.rsplit('.').next().unwrap_or(path).to_ascii_lowercase().as_str() {
        "org" | "norg" => '*',
        "adoc" | "asciidoc" | "wiki" => '=',
        _ => '#',
    }
}
