//! `cosync dht`: makes the request, with the value of a `put`.

use std::io::{self, Read};
use std::path::Path;

use cs_proto::api::{DhtAsk, Problem, ProblemCode};

use crate::commands::args::DhtCommand;

/// Most bytes that are read of a value. The DHT has a lower limit, which its error names.
const INPUT_MAX: u64 = 4096;

/// Returns the request of a `dht` command. Reads the value of a `put`.
pub(crate) fn question(command: DhtCommand) -> Result<DhtAsk, Problem> {
    Ok(match command {
        DhtCommand::Find { node } => DhtAsk::Find { node },
        DhtCommand::Providers { key } => DhtAsk::Providers { key },
        DhtCommand::Get { key } => DhtAsk::Get { key },
        DhtCommand::Put { value, file } => match (value, file) {
            (_, Some(file)) => put(read_file(&file), &format!("`{}`", file.display()))?,
            (Some(value), _) if value != "-" => DhtAsk::Put { value, hex: false },
            _ => put(read(io::stdin().lock()), "Standard input")?,
        },
    })
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read(std::fs::File::open(path)?)
}

fn read(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(INPUT_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns the request that publishes a value. Bytes that are not UTF-8 become hexadecimal digits.
fn put(read: io::Result<Vec<u8>>, name: &str) -> Result<DhtAsk, Problem> {
    let bytes = read.map_err(|error| {
        let hint = "`cosync help dht put` explains how to give a value.";
        Problem::new(ProblemCode::Usage, format!("{name} cannot be read: {error}."), hint)
    })?;
    Ok(match String::from_utf8(bytes) {
        Ok(value) => DhtAsk::Put { value, hex: false },
        Err(error) => {
            let value = data_encoding::HEXLOWER.encode(error.as_bytes());
            DhtAsk::Put { value, hex: true }
        }
    })
}
