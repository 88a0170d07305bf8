//! The optional programs that tests need. `.ci/run` installs the same list.

use std::path::PathBuf;

const LIST: &str = include_str!("../programs.txt");

/// Returns the command that installs the programs which this machine lacks, if it lacks any.
pub(crate) fn install_command() -> Option<String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs: Vec<PathBuf> =
        std::env::split_paths(&path).chain(["/usr/sbin".into(), "/sbin".into()]).collect();
    command_for(|program| !dirs.iter().any(|dir| dir.join(program).is_file()))
}

fn command_for(is_missing: impl Fn(&str) -> bool) -> Option<String> {
    let rows = LIST.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' '));
    let packages: Vec<&str> = rows.filter(|(program, _)| is_missing(program)).map(|(_, it)| it).collect();
    (!packages.is_empty()).then(|| format!("sudo apt-get install {}", packages.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_command_installs_the_packages_of_all_missing_programs() {
        let command = command_for(|program| ["#", "nft", "turnserver"].contains(&program));
        assert_eq!(command.as_deref(), Some("sudo apt-get install nftables coturn"));
        assert_eq!(command_for(|_| false), None);
    }
}
