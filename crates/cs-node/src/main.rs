//! The `cosync` command, which keeps folders and documents in sync between devices.

fn main() -> std::process::ExitCode {
    cs_cli::run()
}
