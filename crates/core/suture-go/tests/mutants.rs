//! Damaged builds and packages get an error or a refusal, never a panic. `SUTURE_MUTANTS` sets how many are tried.

use std::fs;
use std::ops::Range;
use std::process::Command;

use suture_delta::format;
use suture_diff::Options;
use suture_elf::Build;
use suture_go::link_map::{self, Package};
use suture_go::shipped::{self, Proof};
use suture_go::{FunctionTable, GoBuild, compare, short_strings};

const SOURCE: &str = r"package main
type shape interface{ area() int }
type square struct{ side int }
func (s *square) area() int { return s.side * s.side }
var kept any = &square{3}
var made func() int
//go:noinline
func answer(n int) int { defer func() { recover() }(); ANSWER }
func main() { println(answer(1), made != nil) }
";
const ANSWERS: [&str; 2] =
    ["return n", "made = func() int { return n }; return kept.(shape).area() + shape(&square{n}).area()"];

/// A program as it was linked, and its packages.
struct Linked(Vec<u8>, Vec<(String, Vec<u8>)>);

impl Linked {
    fn new(answer: &str) -> Self {
        let here = tempfile::tempdir().unwrap();
        fs::write(here.path().join("main.go"), SOURCE.replace("ANSWER", answer)).unwrap();
        let script = "GOTMPDIR=$PWD go build -work -trimpath -ldflags=-compressdwarf=false main.go && cat go-build*/b001/importcfg.link";
        let output = Command::new("sh")
            .args(["-c", script])
            .env("CGO_ENABLED", "0")
            .current_dir(&here)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let list = String::from_utf8(output.stdout).unwrap();
        let files = list.lines().filter_map(|line| line.strip_prefix("packagefile ")?.split_once('='));
        Self(
            fs::read(here.path().join("main")).unwrap(),
            files.map(|(path, file)| (path.to_owned(), fs::read(file).unwrap())).collect(),
        )
    }

    fn with_map(&self) -> Result<Vec<u8>, suture_go::GoError> {
        link_map::add(
            &self.0,
            None,
            &self.1.iter().map(|(path, archive)| Package { path, archive }).collect::<Vec<_>>(),
        )
    }
}

/// xorshift64 (Marsaglia 2003).
struct Chance(u64);

impl Chance {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % limit as u64) as usize
    }

    /// Changes up to 256 bytes, often near an end, where the program's own code and the heads of tables are.
    fn damage(&mut self, bytes: &mut [u8]) {
        for _ in 0..1 << self.below(9) {
            let near = self.below(bytes.len().min(2000));
            let at = [near, bytes.len() - 1 - near, self.below(bytes.len())][self.below(3)];
            bytes[at] = [0, 1, 0x7f, 0x80, 0xff, bytes[at] ^ 1 << self.below(8)][self.below(6)];
        }
    }
}

fn mutants(usual: usize) -> Range<usize> {
    0..std::env::var("SUTURE_MUTANTS").map_or(usual, |number| number.parse::<usize>().unwrap() / 100)
}

/// Whether there is a delta.
fn is_hot(files: &[Vec<u8>; 2]) -> bool {
    let (Ok(old), Ok(new)) = (Build::parse(&files[0]), Build::parse(&files[1])) else { return false };
    let options = Options { names: ("old".to_owned(), "new".to_owned()), ..Options::default() };
    let found = compare(
        GoBuild { build: &old, file: &files[0] },
        GoBuild { build: &new, file: &files[1] },
        &options,
        |_, _| {},
    );
    assert_eq!(found.delta.is_some(), found.report.refusals.is_empty());
    found.delta.is_some_and(|delta| format::write(&delta).is_ok_and(|file| format::read(&file) == Ok(delta)))
}

#[test]
fn damaged_builds() {
    let files = ANSWERS.map(|answer| Linked::new(answer).with_map().unwrap());
    assert!(is_hot(&files));
    let mut chance = Chance(1);
    for number in mutants(40) {
        let (mut files, side) = (files.clone(), chance.below(2));
        let build = Build::parse(&files[side]).unwrap();
        let is_read = |name: &str| !name.starts_with(".debug_") || name == ".debug_info";
        let sections: Vec<_> =
            build.sections().iter().filter(|own| is_read(own.name) && own.data.len() > 100).collect();
        let section = sections[chance.below(sections.len())];
        let (start, len) = (section.data.as_ptr().addr() - files[side].as_ptr().addr(), section.data.len());
        eprintln!("mutant {number} in {}", section.name);
        chance.damage(&mut files[side][start..][..len]);
        is_hot(&files);
    }
}

#[test]
fn damaged_shipped_programs() {
    let [old, new] = ANSWERS.map(Linked::new);
    let (twin, new) = (old.with_map().unwrap(), new.with_map().unwrap());
    let is_whole = |file: &[u8]| {
        let (twin, build) = (Build::parse(&twin).unwrap(), Build::parse(file).unwrap());
        let listed = FunctionTable::of(&build).into_iter().flat_map(FunctionTable::functions).count();
        listed + short_strings(&build).len() > 0
            && Proof::of(&twin, &build).is_ok_and(|proof| proof.difference().is_none())
    };
    let goes_live = |file: &[u8]| is_hot(&[shipped::with_twin(file, twin.clone()).unwrap(), new.clone()]);
    assert!(is_whole(&old.0) && goes_live(&old.0));
    let (build, mut chance, mut refused) = (Build::parse(&old.0).unwrap(), Chance(1), 0);
    let sections: Vec<_> =
        build.sections().iter().filter(|own| own.is_loaded() && own.data.len() > 100).collect();
    for _ in mutants(20) {
        let (mut file, section) = (old.0.clone(), sections[chance.below(sections.len())]);
        chance
            .damage(&mut file[section.data.as_ptr().addr() - old.0.as_ptr().addr()..][..section.data.len()]);
        refused += usize::from(!is_whole(&file));
        goes_live(&file);
    }
    assert!(refused > 0);
}

#[test]
fn damaged_packages() {
    let (mut linked, mut chance, mut refused) = (Linked::new(ANSWERS[1]), Chance(1), 0);
    let own = linked.1.iter().position(|(path, _)| path == "command-line-arguments").unwrap();
    let whole = linked.1[own].1.clone();
    for _ in mutants(12) {
        linked.1[own].1.clone_from(&whole);
        chance.damage(&mut linked.1[own].1);
        refused += usize::from(linked.with_map().is_err());
    }
    assert!(refused > 0);
}
