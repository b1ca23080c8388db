//! Bytes without a type, size or name: assembly, linker-gathered tables, inline assembly counters.

use suture_delta::RefusalCode;
use suture_delta::report::{Report, Verdict};
use suture_diff::{Debug, Options, compare};
use suture_elf::Build;
use suture_elf::debug::{DebugInfo, DebugSections};
use suture_test_support::{Program, compile_all};

/// A function without type and size, with a label inside; one that only its file sees; and data
/// that only labels name.
const ASSEMBLER: &str = r#"
	.text
	.globl bounded
bounded:
	mov %edi, %eax
	and $LIMIT, %eax
again:
	dec %edi
	jns again
	call helper
	ret
	.p2align 4
helper:
	add $MORE, %eax
	nopl 0(%rax)
	ret
	.globl other
other:
	push %rbx
	call helper
	pop %rbx
	ret
	.section .rodata
	.globl blob, blob_end
blob:	.ascii BLOB
blob_end:
	.data
	.globl seeds
seeds:	.long 1, SEED, 3
	.section .note.GNU-stack,"",@progbits
"#;

const SOURCE: &str = r#"
#include <stdio.h>
#define OWN __attribute__((noipa))
#define LATER(text) "\n.pushsection " text "\n.popsection\n"
int bounded(int); int other(int);
extern const char blob[], blob_end[]; extern int seeds[];
struct entry { long at, to; };
extern const struct entry __start_faults[], __stop_faults[];
extern const int __start_branches[], __stop_branches[];
extern long __start_counts[], __stop_counts[];

OWN int text(int x) { return printf(TEXT " %d %d\n", bounded(x), other(x)); }
OWN int risky(int x) {
	__asm__("1: add $1, %0\n2:" LATER("faults,\"aw\"\n.quad 1b, 2b") : "+r"(x));
	return x + FAULTS;
}
OWN int switched(int x) {
	__asm__("1: .byte 0x0f, 0x1f, 0x44, 0, 0\n2:" LATER("branches,\"a\"\n.balign 4\n.long 1b - ., 2b - .") : "+r"(x));
	return x + BRANCHES;
}
OWN int repaired(int x) {
	__asm__("1: add $1, %0\n2:" LATER(".fixup,\"ax\"\n xor %0, %0\n jmp 2b") : "+r"(x));
	return x + REPAIRED;
}
#define COUNT() __asm__ volatile("incq 3f(%%rip)" LATER("counts,\"aw\"\n3: .quad 0") : : : "memory")
OWN int once(int x) { COUNT(); return x + ONCE; }
OWN int twice(int x) {
	COUNT();
#ifdef TWICE
	if (x) COUNT();
#endif
	return x;
}
OWN int last(int x) { COUNT(); return x + 1; }
OWN int described(int x) {
	void *p;
	__asm__("lea 3f(%%rip), %0\n1: nop\n2:" LATER("sequences,\"aw\"\n.balign 32\n3: .quad 0, 1b, 2b - 1b, 0") : "=r"(p));
	return x + (p != 0) + DESCRIBED;
}
int main(int argc, char **argv) {
	long sum = text(argc) + risky(argc) + switched(argc) + repaired(argc) + once(argc) + twice(argc) + last(argc);
	for (const char *p = blob; p < blob_end; p++) sum += *p;
	for (const struct entry *e = __start_faults; e < __stop_faults; e++) sum += e->at;
	for (const int *e = __start_branches; e < __stop_branches; e++) sum += *e;
	for (long *e = __start_counts; e < __stop_counts; e++) sum += *e;
	return (sum + described(argc) + seeds[0]) & 1;
}
"#;

const DEFINED: [(&str, &str); 11] = [
    ("LIMIT", "255"),
    ("MORE", "1"),
    ("BLOB", "\"some bytes\""),
    ("SEED", "2"),
    ("TEXT", "\"text\""),
    ("FAULTS", "1"),
    ("BRANCHES", "1"),
    ("REPAIRED", "1"),
    ("ONCE", "1"),
    ("DESCRIBED", "1"),
    ("ALWAYS", "1"),
];

fn build(compiler: &str, options: &[&str], (name, value): (&str, &str)) -> Program {
    let value =
        |(other, usual): &(&str, &str)| format!("-D{other}={}", if *other == name { value } else { usual });
    let mut defines: Vec<String> = DEFINED.iter().map(value).collect();
    if !DEFINED.iter().any(|(other, _)| *other == name) {
        defines.push(format!("-D{name}"));
    }
    let mut arguments = vec!["-O2", "-g", "-ffunction-sections", "-Wl,--emit-relocs", "-Wl,--build-id"];
    arguments.extend(options);
    arguments.extend(defines.iter().map(String::as_str));
    compile_all(compiler, &arguments, &[("work.c", SOURCE), ("assembler.S", ASSEMBLER)])
}

fn report(old: &Program, new: &Program) -> Report {
    let builds = [old, new].map(|program| Build::parse(&program.bytes).unwrap());
    let sections = builds.each_ref().map(|build| DebugSections::load(build).unwrap());
    let known = sections.each_ref().map(|sections| DebugInfo::new(sections).unwrap());
    let debug = Debug { old: Some(&known[0]), new: Some(&known[1]) };
    let options = Options { names: ("p".to_owned(), "p".to_owned()), ..Options::default() };
    compare(&builds[0], &builds[1], debug, &options).report
}

/// Functions that changed, if the change can be hot.
fn hot(old: &Program, new: &Program) -> Vec<String> {
    let report = report(old, new);
    assert_eq!(report.verdict, Verdict::Hot, "{:?}", report.refusals);
    let mut names: Vec<_> = report.changed.into_iter().map(|function| function.name).collect();
    names.sort_unstable();
    names
}

/// Asserts that the change is refused with `code` about `symbol`, and for nothing else; `named` is
/// in the message.
fn refused(old: &Program, new: &Program, (code, symbol, named): (RefusalCode, &str, &str)) {
    let report = report(old, new);
    let found: Vec<_> =
        report.refusals.iter().map(|refusal| (refusal.code, refusal.symbol.as_str())).collect();
    assert_eq!(found, [(code, symbol)], "{:?}", report.refusals);
    assert!(report.refusals[0].message.contains(named), "{named}: {:?}", report.refusals);
}

fn each_kind(compiler: &str, options: &[&str]) {
    use RefusalCode::{PointsInside, UnownedBytes, UnresolvedReference};
    let old = build(compiler, options, ("ALWAYS", "1"));
    let new = |name, value| build(compiler, options, (name, value));
    // Everything moves, and nothing but one function changes.
    assert_eq!(hot(&old, &new("TEXT", "\"a text that is much longer than it was before\"")), ["text"]);
    assert_eq!(hot(&old, &new("LIMIT", "127")), ["bounded"]);
    assert_eq!(hot(&old, &new("MORE", "2")), ["helper"]);
    assert_eq!(hot(&old, &new("ONCE", "77")), ["once"], "it goes on with the counter that it has");
    for (name, value, what) in [
        ("BLOB", "\"same bytes\"", (UnownedBytes, "blob", ".rodata")),
        ("BLOB", "\"some more bytes\"", (UnownedBytes, "blob", ".rodata")),
        ("SEED", "7", (UnownedBytes, "seeds", ".data")),
        ("FAULTS", "77", (PointsInside, "risky", "`faults`")),
        ("BRANCHES", "77", (PointsInside, "switched", "`branches`")),
        ("REPAIRED", "77", (PointsInside, "repaired", "`.fixup`")),
        ("DESCRIBED", "77", (PointsInside, "described", "`sequences`")),
    ] {
        refused(&old, &new(name, value), what);
    }
    let counted = report(&old, &new("TWICE", ""));
    let about = |symbol: &str| counted.refusals.iter().find(|refusal| refusal.symbol == symbol);
    let refusal = about("twice").unwrap_or_else(|| panic!("{:?}", counted.refusals));
    assert_eq!(refusal.code, UnresolvedReference, "{refusal:?}");
    assert!(refusal.message.contains("`counts`"), "{refusal:?}");
}

#[test]
fn unnamed_bytes_are_compared() {
    each_kind("gcc", &[]);
}

#[test]
fn unnamed_bytes_are_compared_without_pie() {
    each_kind("gcc", &["-no-pie", "-fno-pie"]);
}

#[test]
fn unnamed_bytes_are_compared_with_lld() {
    each_kind("gcc", &["-fuse-ld=lld"]);
}
