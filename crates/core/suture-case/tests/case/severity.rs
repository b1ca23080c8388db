//! CVSS: scores are those of another implementation, and what is not a vector is refused.

use std::process::Command;

use proptest::prelude::*;
use suture_case::severity::{Rating, Scored, Severity, VectorV3, VectorV4};
use suture_test_support::{pipe, python};

/// Red Hat's `cvss`.
const OTHER: &[&str] = &["cvss==3.6"];
/// One line in, one score out: the environmental score of v3 if an environmental metric is defined,
/// else the base score.
const SCORES: &str = "
import sys
from cvss import CVSS3, CVSS4
environment = {'CR','IR','AR','MAV','MAC','MPR','MUI','MS','MC','MI','MA'}
for line in sys.stdin:
    text = line.strip()
    if text.startswith('CVSS:3.'):
        vector = CVSS3(text)
        stated = {part.split(':')[0] for part in text.split('/') if not part.endswith(':X')}
        print(vector.scores()[2] if stated & environment else vector.scores()[0])
    else:
        print(CVSS4(text).base_score)
";

/// The metrics of v3.1 with their values, the base ones first (section 6).
const V3: [(&str, &[&str]); 22] = [
    ("AV", &["N", "A", "L", "P"]),
    ("AC", &["L", "H"]),
    ("PR", &["N", "L", "H"]),
    ("UI", &["N", "R"]),
    ("S", &["U", "C"]),
    ("C", &["N", "L", "H"]),
    ("I", &["N", "L", "H"]),
    ("A", &["N", "L", "H"]),
    ("E", &["X", "U", "P", "F", "H"]),
    ("RL", &["X", "O", "T", "W", "U"]),
    ("RC", &["X", "U", "R", "C"]),
    ("CR", &["X", "L", "M", "H"]),
    ("IR", &["X", "L", "M", "H"]),
    ("AR", &["X", "L", "M", "H"]),
    ("MAV", &["X", "N", "A", "L", "P"]),
    ("MAC", &["X", "L", "H"]),
    ("MPR", &["X", "N", "L", "H"]),
    ("MUI", &["X", "N", "R"]),
    ("MS", &["X", "U", "C"]),
    ("MC", &["X", "N", "L", "H"]),
    ("MI", &["X", "N", "L", "H"]),
    ("MA", &["X", "N", "L", "H"]),
];
const V3_BASE: usize = 8;
/// The metrics of v4.0, the base ones first (section 7).
const V4: [(&str, &[&str]); 32] = [
    ("AV", &["N", "A", "L", "P"]),
    ("AC", &["L", "H"]),
    ("AT", &["N", "P"]),
    ("PR", &["N", "L", "H"]),
    ("UI", &["N", "P", "A"]),
    ("VC", &["H", "L", "N"]),
    ("VI", &["H", "L", "N"]),
    ("VA", &["H", "L", "N"]),
    ("SC", &["H", "L", "N"]),
    ("SI", &["H", "L", "N"]),
    ("SA", &["H", "L", "N"]),
    ("E", &["X", "A", "P", "U"]),
    ("CR", &["X", "H", "M", "L"]),
    ("IR", &["X", "H", "M", "L"]),
    ("AR", &["X", "H", "M", "L"]),
    ("MAV", &["X", "N", "A", "L", "P"]),
    ("MAC", &["X", "L", "H"]),
    ("MAT", &["X", "N", "P"]),
    ("MPR", &["X", "N", "L", "H"]),
    ("MUI", &["X", "N", "P", "A"]),
    ("MVC", &["X", "H", "L", "N"]),
    ("MVI", &["X", "H", "L", "N"]),
    ("MVA", &["X", "H", "L", "N"]),
    ("MSC", &["X", "H", "L", "N"]),
    ("MSI", &["X", "S", "H", "L", "N"]),
    ("MSA", &["X", "S", "H", "L", "N"]),
    ("S", &["X", "N", "P"]),
    ("AU", &["X", "N", "Y"]),
    ("R", &["X", "A", "U", "I"]),
    ("V", &["X", "D", "C"]),
    ("RE", &["X", "L", "M", "H"]),
    ("U", &["X", "Clear", "Green", "Amber", "Red"]),
];
const V4_BASE: usize = 11;

/// A deterministic random number generator.
struct Dice(u64);

impl Dice {
    fn throw(&mut self, sides: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % sides
    }
}

fn vector(prefix: &str, metrics: &[(&str, &[&str])], mut pick: impl FnMut(&str, usize) -> usize) -> String {
    metrics.iter().fold(prefix.to_owned(), |text, (name, values)| {
        text + "/" + name + ":" + values[pick(name, values.len())]
    })
}

/// All 2,592 base vectors of v3.1, and vectors with all metrics by chance.
fn v3_grid() -> Vec<String> {
    let base = &V3[..V3_BASE];
    let mut grid = Vec::new();
    let count: usize = base.iter().map(|(_, values)| values.len()).product();
    for mut number in 0..count {
        grid.push(vector("CVSS:3.1", base, |_, sides| {
            let value = number % sides;
            number /= sides;
            value
        }));
    }
    let mut dice = Dice(31);
    for version in ["CVSS:3.1", "CVSS:3.0"] {
        grid.extend((0..3000).map(|_| vector(version, &V3, |_, sides| dice.throw(sides))));
        // Half of all optional metrics are not defined, as in vectors that people make.
        grid.extend((0..3000).map(|_| {
            vector(version, &V3, |name, sides| {
                let is_base = V3[..V3_BASE].iter().any(|(base, _)| *base == name);
                if is_base || dice.throw(2) == 0 { dice.throw(sides) } else { 0 }
            })
        }));
    }
    grid
}

/// Base vectors of v4.0 by chance, out of 104,976, and vectors with all metrics.
fn v4_grid() -> Vec<String> {
    let mut dice = Dice(40);
    let mut grid: Vec<String> =
        (0..4000).map(|_| vector("CVSS:4.0", &V4[..V4_BASE], |_, sides| dice.throw(sides))).collect();
    grid.extend((0..4000).map(|_| vector("CVSS:4.0", &V4, |_, sides| dice.throw(sides))));
    grid
}

#[test]
fn scores_are_those_of_another_implementation() {
    let grid: Vec<String> = v3_grid().into_iter().chain(v4_grid()).collect();
    let theirs = pipe(Command::new(python(OTHER)).args(["-c", SCORES]), &grid.join("\n"));
    let theirs: Vec<&str> = theirs.lines().collect();
    assert_eq!(theirs.len(), grid.len());
    let differing: Vec<String> = grid
        .iter()
        .zip(theirs)
        .filter_map(|(text, theirs)| {
            let ours = if text.starts_with("CVSS:3.") {
                text.parse::<VectorV3>().unwrap().scored()
            } else {
                text.parse::<VectorV4>().unwrap().scored()
            };
            (ours.score() != theirs).then(|| format!("{text}: {} here, {theirs} there", ours.score()))
        })
        .collect();
    assert!(
        differing.is_empty(),
        "{} of {}:\n{}",
        differing.len(),
        grid.len(),
        differing[..differing.len().min(20)].join("\n")
    );
}

#[test]
fn a_rating_is_the_higher_of_both() {
    let low: VectorV3 = "CVSS:3.1/AV:L/AC:H/PR:H/UI:R/S:U/C:L/I:N/A:N".parse().unwrap();
    let high: VectorV4 = "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N".parse().unwrap();
    assert_eq!(low.scored().rating, Rating::Low);
    assert_eq!((high.scored().rating, high.scored().score().as_str()), (Rating::Critical, "9.3"));
    assert_eq!(Severity::of(Some(&low), Some(&high)).rating, Some(Rating::Critical));
    assert_eq!(Severity::of(Some(&low), None).rating, Some(Rating::Low));
    assert_eq!(Severity::of(None, None).rating, None);
}

#[test]
fn invalid_vectors_are_refused_with_advice() {
    let whole = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H";
    let rows = [
        (String::new(), "is not a CVSS v3.1 vector"),
        ("7.5".to_owned(), "is not a CVSS v3.1 vector"),
        ("high".to_owned(), "is not a CVSS v3.1 vector"),
        ("AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H".to_owned(), "is not a CVSS v3.1 vector"),
        (whole.replace("3.1", "3.2"), "is not a CVSS v3.1 vector"),
        (whole.replace("3.1", "4.0"), "is a CVSS v4.0 vector, and one of v3.1 belongs here"),
        ("AV:N/AC:L/Au:N/C:P/I:P/A:P".to_owned(), "is a CVSS v2 vector, which is not used any more"),
        ("(AV:N/AC:L/Au:N/C:P/I:P/A:P)".to_owned(), "is a CVSS v2 vector, which is not used any more"),
        (whole.replace("/A:H", ""), "it lacks A;"),
        (whole.replace("/S:U", "").replace("/AC:L", ""), "it lacks AC, S;"),
        (whole.replace("AV:N", "AV:Q"), "AV can't be \"Q\", only N, A, L, P;"),
        (whole.replace("AV:N", "AV:X"), "AV can't be \"X\", only N, A, L, P;"),
        (whole.replace("AV:N", "AV:"), "AV can't be \"\""),
        (whole.replace("AV:N", "AV"), "\"AV\" is not a metric with its value;"),
        (whole.replace("/AC", "//AC"), "\"\" is not a metric with its value;"),
        (format!("{whole}/C:H"), "C is in it twice;"),
        (format!("{whole}/c:L"), "C is in it twice;"),
        (format!("{whole}/E:X/e:X"), "E is in it twice;"),
        (format!("{whole}/MAV:X/MAV:N"), "MAV is in it twice;"),
        (format!("{whole}/ZZ:H"), "\"ZZ\" is not a metric of v3.1;"),
        (format!("{whole}/MAT:N"), "\"MAT\" is not a metric of v3.1;"),
        (format!("{whole}/E:A"), "E can't be \"A\", only U, P, F, H, X;"),
        (format!("{whole}/{}", "E:X/".repeat(100)), "where at most 256 may be"),
    ];
    for (text, why) in rows {
        let refused = text.parse::<VectorV3>().expect_err(&text);
        assert!(refused.contains(why), "{refused}");
        assert!(text.parse::<VectorV4>().is_err(), "{text:?} is taken for a vector");
    }
    let v4 = "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N";
    for (metric, _) in &V4[..V4_BASE] {
        let start = v4.find(&format!("/{metric}:")).unwrap();
        let without = format!("{}{}", &v4[..start], &v4[start + metric.len() + 3..]);
        assert!(without.parse::<VectorV4>().is_err(), "{without} lacks {metric}");
    }
}

/// A vector as somebody types it: the metrics in another order, in lower case, with spaces and a
/// slash at the end.
fn typed(text: &str, dice: &mut Dice) -> String {
    let mut parts: Vec<&str> = text.split('/').collect();
    for place in (2..parts.len()).rev() {
        parts.swap(place, 1 + dice.throw(place));
    }
    let join = if dice.throw(4) == 0 { " / " } else { "/" };
    let text = parts.join(join);
    let text = if dice.throw(2) == 0 { text.to_lowercase() } else { text };
    if text.len() > 240 { text.replace(' ', "") } else { format!(" {text}/\n") }
}

#[test]
fn a_vector_is_the_same_however_it_is_typed_and_without_what_is_not_defined() {
    let mut dice = Dice(7);
    let mut check = |prefix: &str, metrics: &[(&str, &[&str])], read: fn(&str) -> Result<Scored, String>| {
        for _ in 0..2000 {
            let full =
                vector(prefix, metrics, |_, sides| if dice.throw(3) == 0 { 0 } else { dice.throw(sides) });
            let defined: Vec<&str> = full.split('/').filter(|part| !part.ends_with(":X")).collect();
            let defined = defined.join("/");
            let expected = read(&defined).unwrap();
            assert_eq!(expected.vector, defined);
            assert_eq!(read(&full).unwrap(), expected, "{full}");
            let typed = typed(&full, &mut dice);
            assert_eq!(read(&typed).unwrap(), expected, "{typed}");
        }
    };
    check("CVSS:3.1", &V3, |text| Ok(text.parse::<VectorV3>()?.scored()));
    check("CVSS:3.0", &V3, |text| Ok(text.parse::<VectorV3>()?.scored()));
    check("CVSS:4.0", &V4, |text| Ok(text.parse::<VectorV4>()?.scored()));
}

/// Examples of FIRST: v3.1 "Examples", v4.0 "Examples", and the tables of the specifications.
#[test]
fn published_scores_are_met() {
    for (text, score) in [
        ("CVSS:3.1/AV:N/AC:L/PR:L/UI:N/S:C/C:L/I:L/A:N", "6.4"),
        ("CVSS:3.1/AV:N/AC:H/PR:N/UI:R/S:U/C:L/I:N/A:N", "3.1"),
        ("CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:N/A:N", "7.5"),
        ("CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:C/C:N/I:H/A:N", "8.6"),
        ("CVSS:3.0/AV:N/AC:L/PR:N/UI:R/S:C/C:H/I:H/A:H", "9.6"),
        ("CVSS:3.0/AV:N/AC:L/PR:N/UI:R/S:C/C:H/I:H/A:H/MAV:N", "9.6"),
        ("CVSS:3.1/AV:N/AC:L/PR:N/UI:R/S:C/C:H/I:H/A:H/MAV:N", "9.7"),
    ] {
        assert_eq!(text.parse::<VectorV3>().unwrap().scored().score(), score, "{text}");
    }
    for (text, score) in [
        ("CVSS:4.0/AV:L/AC:L/AT:P/PR:L/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N", "7.3"),
        ("CVSS:4.0/AV:N/AC:L/AT:P/PR:N/UI:P/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N", "7.7"),
        ("CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:L/VA:L/SC:N/SI:N/SA:N", "8.8"),
        ("CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:H/SI:H/SA:H", "10.0"),
    ] {
        assert_eq!(text.parse::<VectorV4>().unwrap().scored().score(), score, "{text}");
    }
}

proptest! {
    /// A more severe value of a base metric never lowers the score of v3.1.
    #[test]
    fn a_graver_metric_never_scores_less(choices in proptest::collection::vec(0_usize..12, V3_BASE), which in 5_usize..8) {
        let mut choices = choices;
        let text = |choices: &[usize]| {
            let mut choices = choices.iter();
            vector("CVSS:3.1", &V3[..V3_BASE], |_, sides| choices.next().unwrap() % sides)
        };
        choices[which] %= 2;
        let before = text(&choices).parse::<VectorV3>().unwrap().scored();
        choices[which] += 1;
        let after = text(&choices).parse::<VectorV3>().unwrap().scored();
        prop_assert!(before.score_tenths <= after.score_tenths);
    }

    #[test]
    fn no_text_breaks_the_readers(text in "(CVSS:[34]\\.[01]/)?[A-Za-z:/.0-9 ]{0,80}", any in ".{0,60}") {
        for text in [text, any] {
            let _ = text.parse::<VectorV3>().map(|vector| vector.scored());
            let _ = text.parse::<VectorV4>().map(|vector| vector.scored());
        }
    }
}
