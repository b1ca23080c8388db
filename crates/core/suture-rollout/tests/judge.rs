//! The judge at its edges. `suture-fleet` tries it on generated traffic.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use suture_rollout::judge::{Counts, Judge, Limits, Sample, Verdict};

fn sample(canary: u32, control: u32) -> Sample {
    Sample { canary: Counts { requests: 100, bad: canary }, control: Counts { requests: 100, bad: control } }
}

fn verdict(before: &[Sample], after: &[(usize, Sample)]) -> Verdict {
    let mut judge = Judge::new(Limits::default(), before).unwrap();
    after.iter().flat_map(|(times, sample)| vec![*sample; *times]).for_each(|sample| judge.add(sample));
    judge.verdict("errors")
}

#[test]
fn a_failure_is_final_and_says_what_was_compared() {
    let text = "the canary had 400 errors in 800 requests and the control 0 in 800: its rate is above the \
                tolerated 1.10 times the control's, which chance shows in 1 of 100 comparisons";
    assert_eq!(verdict(&[], &[(20, sample(50, 0)), (1000, sample(0, 5))]), Verdict::Fail(text.into()));
}

#[test]
fn too_little_data_neither_passes_nor_fails() {
    let no_control = Sample { control: Counts::default(), ..sample(100, 0) };
    assert!(matches!(verdict(&[], &[]), Verdict::Wait(_)));
    assert!(matches!(verdict(&[], &[(100, no_control)]), Verdict::Wait(_)));
    assert!(matches!(verdict(&[], &[(9, sample(0, 0))]), Verdict::Wait(_)));
    assert!(matches!(verdict(&[], &[(10, sample(0, 0))]), Verdict::Pass(_)));
    assert!(matches!(verdict(&[], &[(10, sample(0, 0)), (31, Sample::default())]), Verdict::Wait(_)));
    assert!(matches!(verdict(&[], &[(10, sample(0, 0)), (9, sample(1, 0))]), Verdict::Unsure(_)));
}

#[test]
fn one_stall_neither_fails_a_patch_nor_hides_a_bad_one() {
    assert!(matches!(verdict(&[], &[(1, sample(100, 1)), (60, sample(1, 1))]), Verdict::Pass(_)));
    assert!(matches!(verdict(&[], &[(1, sample(1, 100)), (300, sample(10, 1))]), Verdict::Fail(_)));
}

#[test]
fn a_canary_is_measured_against_its_own_past() {
    assert!(matches!(verdict(&[sample(6, 2); 600], &[(600, sample(6, 2))]), Verdict::Pass(_)));
    assert!(matches!(verdict(&[sample(2, 6); 600], &[(600, sample(6, 6))]), Verdict::Fail(_)));
}

#[test]
fn one_burst_before_the_patch_does_not_excuse_an_outage() {
    let before = [vec![sample(0, 0); 599], vec![sample(50, 0)]].concat();
    assert!(matches!(verdict(&before, &[(30, sample(100, 0))]), Verdict::Fail(_)));
}

#[test]
fn an_outage_fails_on_a_canary_that_alone_had_errors_before() {
    assert!(matches!(verdict(&[sample(1, 0); 600], &[(600, sample(1, 0))]), Verdict::Pass(_)));
    assert!(matches!(verdict(&[sample(1, 0); 600], &[(30, sample(100, 0))]), Verdict::Fail(_)));
}

#[test]
fn an_outage_never_passes_while_its_evidence_grows() {
    for (requests, bad, samples) in [(1000, 10, 1), (1000, 0, 1), (99_000, 0, 50)] {
        let outage =
            Sample { canary: Counts { requests, bad: requests }, control: Counts { requests: 1000, bad } };
        assert!(matches!(verdict(&[], &[(samples, outage)]), Verdict::Unsure(_)));
    }
}

#[test]
fn an_old_difference_within_the_noise_is_excused() {
    let before = [vec![sample(10, 0); 80], vec![sample(0, 10); 60]].concat();
    assert!(matches!(verdict(&before, &[(3000, sample(3, 2))]), Verdict::Pass(_)));
    assert!(matches!(verdict(&before, &[(3000, sample(5, 2))]), Verdict::Fail(_)));
}

#[test]
fn a_short_past_does_not_tighten_the_bound() {
    assert!(matches!(verdict(&[sample(1, 90)], &[(600, sample(5, 5))]), Verdict::Pass(_)));
}

#[test]
fn a_few_errors_long_ago_do_not_hold_a_rollout_for_ever() {
    assert!(matches!(verdict(&[], &[(9, sample(1, 0)), (299, sample(0, 0))]), Verdict::Unsure(_)));
    assert!(matches!(verdict(&[], &[(9, sample(1, 0)), (300, sample(0, 0))]), Verdict::Pass(_)));
}

#[test]
fn senseless_limits_are_refused() {
    for value in [f64::NAN, f64::INFINITY, -1.0, 0.0, 0.9] {
        assert!(Judge::new(Limits { tolerated_ratio: value, ..Limits::default() }, &[]).is_err());
        assert!(Judge::new(Limits { false_alarm: value, ..Limits::default() }, &[]).is_err());
    }
}

fn samples() -> impl Strategy<Value = Vec<Sample>> {
    let number = || prop_oneof![0..3u32, any::<u32>(), Just(u32::MAX)];
    let counts = || (number(), number()).prop_map(|(requests, bad)| Counts { requests, bad });
    prop::collection::vec(
        (counts(), counts()).prop_map(|(canary, control)| Sample { canary, control }),
        0..20,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_canary_without_bad_requests_never_fails(before in samples(), after in samples()) {
        let clean = |sample: Sample| (1, Sample { canary: Counts { bad: 0, ..sample.canary }, ..sample });
        let verdict = verdict(&before, &after.into_iter().map(clean).collect::<Vec<_>>());
        let (Verdict::Pass(text) | Verdict::Wait(text) | Verdict::Unsure(text)) = verdict else { panic!("{verdict:?}") };
        prop_assert!(!text.contains("NaN") && !text.contains("inf"), "{text}");
    }
}
