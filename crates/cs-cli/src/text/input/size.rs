//! Reads sizes as people type them, and as cosync and other programs print them.

/// The prefixes of units, each a thousand times the last. With an `i`, it is 1,024 times.
const PREFIXES: [char; 6] = ['k', 'm', 'g', 't', 'p', 'e'];

/// The most digits after the point that are read. Further ones mean less than a millionth.
const DIGITS_MAX: usize = 9;

/// Reads a size such as `1.5TB`, `500G`, `20 GiB` or `1.0 GB`, and returns bytes. Only 0 needs no
/// unit: a user who types `200` probably means gigabytes, not bytes.
pub(crate) fn size(typed: &str) -> Option<u64> {
    let typed = typed.trim().to_lowercase();
    let (number, unit) =
        typed.split_at(typed.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(typed.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if fraction.contains('.') {
        return None;
    }
    let fraction = fraction.get(..DIGITS_MAX).unwrap_or(fraction);
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let factor = if unit.is_empty() && digits == 0 { 1 } else { factor(unit.trim_start())? };
    u64::try_from(digits.checked_mul(factor)? / 10_u128.pow(fraction.len() as u32)).ok()
}

fn factor(unit: &str) -> Option<u128> {
    let prefix = ["bytes", "byte", "b"].iter().find_map(|bytes| unit.strip_suffix(bytes));
    if prefix == Some("") {
        return Some(1);
    }
    let prefix = prefix.unwrap_or(unit);
    let (letter, base) = prefix.strip_suffix('i').map_or((prefix, 1000_u128), |letter| (letter, 1024));
    let power = PREFIXES.iter().position(|known| letter.parse::<char>() == Ok(*known))?;
    Some(base.pow(power as u32 + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_typed_and_as_printed() {
        for (typed, bytes) in [
            ("1.5TB", 1_500_000_000_000),
            ("500G", 500_000_000_000),
            ("20 GiB", 20 << 30),
            ("4Gi", 4 << 30),
            ("1.1\u{a0}gb", 1_100_000_000),
            (".5 MB", 500_000),
            ("12 bytes", 12),
            ("0", 0),
        ] {
            assert_eq!(size(typed), Some(bytes), "{typed}");
        }
        for bytes in [0, 999, 1000, 1200, 25_000_000, 1_500_000_000, 9_000_000_000_000_000_000] {
            assert_eq!(size(&crate::text::words::size(bytes)), Some(bytes));
        }
        for wrong in ["", "200", "GB", ". GB", "1,5 GB", "1.2.3G", "-1 GB", "1 iB", "1 XB", "19 EB", "1e3 MB"]
        {
            assert_eq!(size(wrong), None, "{wrong}");
        }
    }
}
