//! The check symbol at the end of a code, which shows a slip in typing (NODE-7).

use cs_crypto::invite::Code;

const SYMBOLS: &str = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/// Makes a code of nine random symbols and their check.
pub(super) fn checked_code(mut entropy: [u8; 32]) -> Code {
    entropy[9] = 0;
    entropy[9] = remainder(&Code::generate(entropy));
    Code::generate(entropy)
}

/// Whether the last symbol fits the others. If not, the code has a slip, or an older version made it.
pub(super) fn is_checked(code: &Code) -> bool {
    remainder(code) == 0
}

/// Evaluates the symbols as a polynomial over GF(32), modulo x^5 + x^2 + 1.
fn remainder(code: &Code) -> u8 {
    let twice = |value: u8| if value < 16 { value << 1 } else { value << 1 ^ 0b10_0101 };
    code.to_string().chars().filter_map(|it| SYMBOLS.find(it)).fold(0, |sum, value| twice(sum) ^ value as u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_wrong_symbol_and_each_swap_fails_the_check() {
        for seed in 0..32 {
            let code = checked_code(blake3::hash(&[seed]).into());
            let right: Vec<char> = code.to_string().replace('-', "").chars().collect();
            let check = |change: &dyn Fn(&mut [char])| {
                let mut typed = right.clone();
                change(&mut typed);
                assert_eq!(is_checked(&String::from_iter(&typed).parse().unwrap()), typed == right);
            };
            for at in 0..right.len() {
                SYMBOLS.chars().for_each(|symbol| check(&|typed| typed[at] = symbol));
                (0..at).for_each(|other| check(&|typed| typed.swap(at, other)));
            }
        }
    }
}
