//! Merges three files, and writes the result over OURS. Git can use it as a merge driver:
//! `driver %P %O %A %B`.

use std::{env, error::Error, fs};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [name, base, ours, theirs] = arguments.as_slice() else {
        return Err("usage: driver NAME BASE OURS THEIRS".into());
    };
    let merged = cs_merge::merge(name, &fs::read(base)?, &fs::read(ours)?, &fs::read(theirs)?);
    Ok(fs::write(ours, merged.map_err(|conflict| conflict.to_string())?)?)
}
