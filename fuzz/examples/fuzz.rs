//! Fuzzes the target that `FUZZ_TARGET` names. `cargo xtask fuzz NAME` sets this variable.
#![no_main]

use std::env;
use std::sync::LazyLock;

use cs_fuzz::{Target, targets};

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = env::var("FUZZ_TARGET").unwrap_or_default();
    targets().find(|target| target.name == name).unwrap_or_else(|| {
        let names: Vec<&str> = targets().map(|target| target.name).collect();
        panic!("FUZZ_TARGET is \"{name}\"; it must be one of {}", names.join(", "))
    })
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    (TARGET.run)(bytes);
});
