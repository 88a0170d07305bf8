//! Lists the cases that biscuit's samples and UCAN's fixtures refuse, each with the test here that
//! refuses the same case. Biscuit and UCAN tokens contain programs. A grant has only a path, a
//! time, rights and a depth, so several of their cases share one test here.

const NARROWS: &str = "negative_cases_of_biscuit_and_ucan_are_refused";
const OUTSIDE: &str = "credentials_prove_rights_to_a_stranger_and_broken_ones_do_not";
const ALTERED: &str = "a_chain_with_any_bit_flipped_is_refused";
const POSSESSION: &str = "a_chain_gives_no_rights_without_the_key_of_its_holder";
const OVER: &str = "a_chain_that_is_dated_ahead_or_has_ended_gives_no_rights";
/// Marks a case about a token's program. It needs no test, since grants have no programs.
const NO_PROGRAM: &str = "";

const BISCUIT: &[(&str, &str)] = &[
    ("basic token", OUTSIDE),
    ("different root key", NARROWS),
    ("invalid signature format", ALTERED),
    ("random block", ALTERED),
    ("invalid signature", ALTERED),
    ("reordered blocks", NARROWS),
    ("scoped rules", NARROWS),
    ("scoped checks", OUTSIDE),
    ("expired token", OVER),
    ("authorizer scope", OUTSIDE),
    ("authorizer authority checks", OUTSIDE),
    ("authority checks", OUTSIDE),
    ("block rules", OUTSIDE),
    ("regex_constraint", OUTSIDE),
    ("check head name should be independent from fact names", NO_PROGRAM),
    ("invalid block rule with unbound_variables", NO_PROGRAM),
    ("invalid block rule generating an #authority or #ambient symbol with a variable", NO_PROGRAM),
    ("execution scope", NARROWS),
    ("integer wraparound", NO_PROGRAM),
];

const UCAN: &[(&str, &str)] = &[
    ("no proof", NARROWS),
    ("missing proof", NARROWS),
    ("expired proof", NARROWS),
    ("inactive proof", NARROWS),
    ("proof principal alignment", NARROWS),
    ("invocation principal alignment", POSSESSION),
    ("proof subject alignment", ALTERED),
    ("invocation subject alignment", POSSESSION),
    ("expired invocation", OVER),
    ("invalid proof signature", ALTERED),
    ("invalid invocation signature", POSSESSION),
    ("invalid powerline", NARROWS),
    ("policy violation", OUTSIDE),
];

/// ID-12, ID-28, ID-29.
#[test]
fn every_published_negative_case_has_a_test() {
    let tests = [include_str!("chains.rs"), include_str!("scenarios.rs")].concat();
    for (title, test) in BISCUIT.iter().chain(UCAN).filter(|(_, test)| *test != NO_PROGRAM) {
        assert!(tests.contains(&format!("\nfn {test}()")), "{title}");
    }
}
