//! `cosync limit`: reads a rate and times of day.

use cs_proto::api::{Direction, Problem, ProblemCode, Request, Times};

use crate::commands::args::{LimitCommand, LimitTo};
use crate::text::input::values::rate;

pub(crate) fn request(command: Option<LimitCommand>) -> Result<Request, Problem> {
    let (direction, LimitTo { words, device }) = match command {
        None => return Ok(Request::Limits),
        Some(LimitCommand::Up(limit)) => (Direction::Up, limit),
        Some(LimitCommand::Down(limit)) => (Direction::Down, limit),
        Some(LimitCommand::Metered { waits }) => return Ok(Request::UseMetered { allowed: !waits }),
    };
    let (rate, times) = rate_and_times(&words)?;
    Ok(Request::SetLimit { direction, rate, times, device })
}

/// Reads a rate and times of day. Both may have blanks inside.
fn rate_and_times(words: &[String]) -> Result<(Option<u64>, Option<Times>), Problem> {
    let refuse = |what: String| {
        let hint = "For example: `cosync limit up 2MB/s 8:00-18:00`, or `cosync limit up none`.";
        Err(Problem::new(ProblemCode::Usage, what, hint))
    };
    // Only times have a dash or a colon.
    let is_time = |word: &String| word.contains(['-', '–', ':']);
    let end = words.iter().position(is_time).unwrap_or(words.len());
    let (typed, rest) = (words[..end].join(" "), words[end..].join(" "));
    let times = match rest.parse::<Times>() {
        _ if rest.is_empty() => None,
        Ok(times) => Some(times),
        Err(wrong) => return refuse(format!("`{rest}`: {wrong}.")),
    };
    if ["off", "none", "unlimited"].contains(&typed.to_lowercase().as_str()) {
        return Ok((None, times));
    }
    if typed.is_empty() {
        return refuse("The rate is missing before the times.".to_owned());
    }
    match rate(&typed) {
        Ok(rate) => Ok((Some(rate), times)),
        Err(wrong) => refuse(format!("`{typed}`: {wrong}.")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn limits_are_read_with_and_without_blanks() {
        let day = "8:00-18:00".parse().ok();
        for (typed, rate, times) in [
            ("2MB/s 8:00-18:00", Some(2_000_000), day),
            ("500 kB/s 8:00 - 18:00", Some(500_000), day),
            ("10 mbit 8-18", Some(1_250_000), day),
            ("2M", Some(2_000_000), None),
            ("off", None, None),
            ("OFF 8:00-18:00", None, day),
            ("none", None, None),
        ] {
            assert_eq!(rate_and_times(&words(typed)).unwrap(), (rate, times), "{typed}");
        }
        for (typed, named) in [
            ("2MB/s 8:00", "`8:00`"),
            ("fast", "`fast`"),
            ("8:00-18:00", "The rate is missing"),
            ("2MB/s 25:00-26:00", "`25:00-26:00`: expected two different times of day, such as 8:00-18:00"),
            ("2MB/s tomorrow", "`2MB/s tomorrow`"),
        ] {
            let problem = rate_and_times(&words(typed)).unwrap_err();
            assert!(problem.message.starts_with(named), "{typed}: {}", problem.message);
        }
    }
}
