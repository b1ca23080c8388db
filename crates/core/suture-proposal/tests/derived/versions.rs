//! The order of versions, beside that of the package managers.

use std::cmp::Ordering;
use std::process::Command;

use suture_advisory::incoming::compare;

fn order(ecosystem: &str, one: &str, other: &str) -> &'static str {
    match compare(ecosystem, one, other).unwrap() {
        Ordering::Less => "<",
        Ordering::Equal => "==",
        Ordering::Greater => ">",
    }
}

#[test]
fn packages_are_in_the_order_of_dpkg() {
    let all = "1.0 1.0-0 1.00-1 1.0~rc1-1 1.0~~ 1.0a 1.0+b1 1.0.1 1.0-1+deb12u10 1.0-1+deb12u9 1.0-1~bpo12+1 1:0.1 1.0-2-1 1.10";
    for (one, other) in all.split(' ').flat_map(|one| all.split(' ').map(move |other| (one, other))) {
        let relation = order("Debian", one, other).replace('<', "lt").replace('>', "gt").replace("==", "eq");
        let agrees =
            Command::new("dpkg").args(["--compare-versions", one, &relation, other]).status().unwrap();
        assert!(agrees.success(), "{one} {relation} {other}");
    }
}

#[test]
fn packages_are_in_the_order_of_rpm() {
    let all = "1.0-1 0:1.0-1 1.00-1 1.0~rc1-1 1.0~~-1 1.0^git1-1 1.0^-1 1.0a-1 1.0.a-1 1.0.1-1 1_0-1 1.10-1 1:0.1-1 10:0-1 \
               1.0-1.el9 1.0-1.el9_6.1 1.0-1.el9_10 1.0-1.el9.alma.1 1.0-1.module+el9.4.0+21+ab 1.0-01 a-1 99999999999999999999999-1";
    let pairs: Vec<_> =
        all.split(' ').flat_map(|one| all.split(' ').map(move |other| (one, other))).collect();
    let script = pairs
        .iter()
        .map(|(one, other)| format!("print(rpm.vercmp('{one}', '{other}') .. ' ')"))
        .collect::<Vec<_>>();
    let output =
        Command::new("rpm").args(["--eval", &format!("%{{lua: {} }}", script.join(" "))]).output().unwrap();
    let answers = String::from_utf8(output.stdout).unwrap();
    assert_eq!(answers.split_whitespace().count(), pairs.len());
    for ((one, other), answer) in pairs.into_iter().zip(answers.split_whitespace()) {
        assert_eq!(
            compare("AlmaLinux:9", one, other),
            Some(answer.parse::<i8>().unwrap().cmp(&0)),
            "{one} {other}"
        );
    }
}

#[test]
fn apk_orders_suffixes_letters_and_leading_zeros() {
    let all = "1_rc1 1 1-r0 1-r9 1-r10 1~ab 1_git 1_git2 1_p1 1_p1_p1 1a 1b 1.0 1.01 1.1_alpha 1.1_beta2 1.1_pre 1.1_rc 1.1 1.2 1.10 2";
    let all: Vec<_> = all.split(' ').collect();
    for (index, one) in all.iter().enumerate() {
        assert!(all[index + 1..].iter().all(|other| order("Alpine:v3.20", one, other) == "<"), "{one}");
    }
    for invalid in ["1.", "1..2", "1-1", "1_x", "1ab", "v1", "1-r", "1~"] {
        assert_eq!(compare("Wolfi", invalid, "1"), None, "{invalid}");
    }
}

#[test]
fn a_preview_of_java_precedes_its_release_and_a_fourth_number_follows_it() {
    let all = [
        "1.8.0",
        "8.0.92",
        "8.0.461",
        "11.0.15-ea",
        "11.0.15",
        "11.0.15-1",
        "11.0.15.2",
        "25-ea",
        "25",
        "25.0.1",
    ];
    assert!(all.windows(2).all(|pair| order("Bitnami", pair[0], pair[1]) == "<"));
    assert_eq!(order("Bitnami", "25", "25.0.0"), "==");
    assert_eq!(compare("Bitnami", "8u461", "8.0.1"), None);
}

#[test]
fn jars_are_in_the_order_of_maven() {
    let endings = " .0 .1 -1 a -a1 .M1 -beta9 -beta-10 .RC1 -cr1 .Final .RELEASE -SNAPSHOT -sp1 .v2020 -jre .sec01 _2 .Final-x-1 -rc.2";
    let all: Vec<_> = ["2", "2.0.0", "2.10"]
        .iter()
        .flat_map(|base| endings.split(' ').map(move |end| format!("{base}{end}")))
        .collect();
    let pairs = all.iter().flat_map(|one| all.iter().flat_map(move |other| [one, other]));
    let class = "org.apache.maven.artifact.versioning.ComparableVersion";
    let output = Command::new("java")
        .args(["-cp", "/usr/share/java/maven3-artifact.jar", class])
        .args(pairs)
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let relations: Vec<Vec<_>> =
        text.lines().filter_map(|line| Some(line.strip_prefix("   ")?.split(' ').collect())).collect();
    assert!(relations.len() > all.len() * all.len());
    for words in relations {
        assert_eq!(order("Maven", words[0], words[2]), words[1], "{words:?}");
    }
}
