//! Asks Linux or macOS whether the machine runs on its battery.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

/// Time limit for the answer.
const LIMIT: Duration = Duration::from_secs(5);

/// Returns `false` if the system does not tell.
pub(crate) async fn is_on_battery() -> bool {
    if !cfg!(target_os = "macos") {
        let read = tokio::task::spawn_blocking(|| is_discharging(Path::new("/sys/class/power_supply")));
        return matches!(timeout(LIMIT, read).await, Ok(Ok(true)));
    }
    let mut command = Command::new("/usr/bin/pmset");
    command.args(["-g", "ps"]).stdin(Stdio::null()).kill_on_drop(true);
    let answer = timeout(LIMIT, command.output()).await;
    matches!(answer, Ok(Ok(answer)) if answer.stdout.starts_with(b"Now drawing from 'Battery Power'"))
}

/// Reads the power supplies of Linux (`Documentation/ABI/testing/sysfs-class-power`). The battery of a mouse
/// or keyboard has the scope `Device`.
fn is_discharging(supplies: &Path) -> bool {
    fs::read_dir(supplies).into_iter().flatten().flatten().any(|supply| {
        let is =
            |name, value| fs::read_to_string(supply.path().join(name)).is_ok_and(|it| it.trim() == value);
        is("type", "Battery") && is("status", "Discharging") && !is("scope", "Device")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_battery_of_the_machine_counts_and_only_while_it_discharges() {
        let dir = tempfile::tempdir().expect("a directory for the test");
        let supply = |name: &str, values: [&str; 3]| {
            fs::create_dir_all(dir.path().join(name)).expect("a disk");
            for (file, value) in ["type", "status", "scope"].into_iter().zip(values) {
                fs::write(dir.path().join(name).join(file), format!("{value}\n")).expect("a disk");
            }
            is_discharging(dir.path())
        };
        assert!(!supply("hidpp_battery_0", ["Battery", "Discharging", "Device"]));
        assert!(!supply("BAT0", ["Battery", "Not charging", "System"]));
        assert!(supply("BAT0", ["Battery", "Discharging", "System"]));
        assert!(!is_discharging(&dir.path().join("missing")));
    }
}
