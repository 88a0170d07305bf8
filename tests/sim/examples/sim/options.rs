//! The command line.

use std::num::NonZero;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

use cs_sim::{Feature, Generator, PRESETS, Script};

pub(crate) struct Options {
    pub(crate) generator: Generator,
    /// The options that chose the generator, as they were typed.
    pub(crate) typed: String,
    pub(crate) first_seed: u64,
    pub(crate) seeds: u64,
    /// No world begins after this time.
    pub(crate) time: Duration,
    pub(crate) script: Option<Script>,
    pub(crate) shrinks: bool,
    pub(crate) traces: bool,
}

pub(crate) fn usage() -> String {
    format!(
        "usage: cargo xtask sim [--seed N] [--seeds N | --minutes N | --script FILE] [--nodes N] [--steps N]\n       \
         [--features A,B | --PRESET] [--shrink] [--trace]\npresets: {}",
        PRESETS.map(|(name, _)| name).join(", ")
    )
}

pub(crate) fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options {
        generator: Generator { features: None, nodes: None, steps: 100 },
        typed: String::new(),
        first_seed: UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64,
        seeds: 1,
        time: Duration::MAX,
        script: None,
        shrinks: false,
        traces: false,
    };
    let mut names: Vec<String> = Vec::new();
    while let Some(name) = args.next() {
        if let Some(other) =
            names.iter().find(|other| decides(other).iter().any(|it| decides(&name).contains(it)))
        {
            return Err(format!("{other} and {name} exclude each other"));
        }
        names.push(name.clone());
        match name.as_str() {
            "--shrink" => options.shrinks = true,
            "--trace" => options.traces = true,
            _ => match name.strip_prefix("--").and_then(Feature::preset) {
                Some(features) => {
                    options.generator.features = Some(features);
                    options.typed += &format!(" {name}");
                }
                None => options
                    .set(&name, &args.next().unwrap_or_default())
                    .map_err(|why| format!("{name}: {why}"))?,
            },
        }
    }
    Ok(options)
}

/// Returns what an option decides.
fn decides(name: &str) -> &'static [&'static str] {
    match name.trim_start_matches('-') {
        "script" => &["worlds", "features", "seed", "nodes", "steps"],
        "seeds" | "minutes" => &["worlds"],
        "seed" => &["seed"],
        "nodes" => &["nodes"],
        "steps" => &["steps"],
        name if name == "features" || Feature::preset(name).is_some() => &["features"],
        _ => &[],
    }
}

impl Options {
    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "--seed" => self.first_seed = number(value)?,
            "--seeds" => self.seeds = number::<NonZero<u64>>(value)?.get(),
            "--minutes" => {
                self.time = Duration::from_secs(60) * number::<NonZero<u32>>(value)?.get();
                self.seeds = u64::MAX;
                self.shrinks = true;
            }
            "--script" => {
                let text = std::fs::read_to_string(value).map_err(|error| format!("{value}: {error}"))?;
                self.script = Some(text.parse()?);
            }
            "--nodes" => self.generator.nodes = Some(number::<NonZero<usize>>(value)?.get()),
            "--steps" => self.generator.steps = number(value)?,
            "--features" => {
                let names = value.split(',').collect();
                self.generator.features = serde_json::from_value(names).map_err(|error| error.to_string())?;
            }
            _ => return Err("there is no such option".to_owned()),
        }
        if ["--nodes", "--steps", "--features"].contains(&name) {
            self.typed += &format!(" {name} {value}");
        }
        Ok(())
    }
}

fn number<T: FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("`{text}` is not a positive whole number"))
}
