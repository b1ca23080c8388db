//! Turns a new field into a local variable, if it is a map that only one method uses, and clears first.
//!
//! Such a field only saves an allocation, as for the keys that a parser has seen. No call can tell it from a new map, so
//! existing objects need no value for it, and the struct keeps its layout.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::candidate::FileChange;
use super::outline::{Declaration, Outline, bare, is_exported, reached};
use super::source::words;

impl FileChange {
    /// A `fixed` content of its file, without such fields.
    pub(super) fn localised<'c>(&self, fixed: Option<&'c [u8]>) -> Option<Cow<'c, [u8]>> {
        let [running, text] = [self.running.as_deref(), fixed].map(|side| str::from_utf8(side?).ok());
        let changed =
            running.zip(text).and_then(|(running, text)| localised(running, text, || self.package()));
        changed.map(|text| text.into_bytes().into()).or(fixed.map(Cow::from))
    }
}

/// `package` reads all files of the fixed package.
fn localised(running: &str, fixed: &str, package: impl Fn() -> Vec<String>) -> Option<String> {
    fixed.find("\n\tclear(")?;
    let (old, new) = (Outline::of(running), Outline::of(fixed));
    let structs =
        new.declarations.iter().filter(|one| one.head.starts_with("type ") && one.head.ends_with("struct {"));
    let mut text = None;
    for (after, before) in structs.filter_map(|after| Some((after, old.get(after)?))) {
        for line in after.text.lines().filter(|line| line.starts_with('\t') && !line.starts_with("\t\t")) {
            let code = bare(line);
            let Some((name, kind)) = code.trim().split_once(' ') else { continue };
            let field = Field { owner: after.names[0], name, kind: kind.trim(), line };
            if field.kind.starts_with("map[") && !is_exported(name) && !before.uses().contains(name) {
                text = field.moved(text.as_deref().unwrap_or(fixed), &package()).or(text);
            }
        }
    }
    text
}

struct Field<'a> {
    owner: &'a str,
    name: &'a str,
    kind: &'a str,
    /// Its declaration.
    line: &'a str,
}

fn count(code: &str, name: &str) -> usize {
    words(&bare(code)).filter(|word| *word == name).count()
}

impl Field<'_> {
    fn moved(&self, text: &str, package: &[String]) -> Option<String> {
        let Self { owner, name, kind, .. } = self;
        let made = format!("make({kind})");
        let is_value = |line: &str| {
            let value = line.trim().strip_prefix(&format!("{name}:"));
            value.is_some_and(|value| value.trim().strip_suffix(',') == Some(&made))
        };
        let is_kept = |line: &&str| line.trim_end() != self.line.trim_end() && !is_value(line);
        let rest: String = text.split_inclusive('\n').filter(is_kept).collect();
        let outline = Outline::of(&rest);
        let mut users = outline.declarations.iter().filter(|one| one.uses().contains(*name));
        let method = users.next().filter(|one| one.receiver() == *owner && users.next().is_none())?;
        let receiver = method.head.strip_prefix("func (")?.split_once(" *")?.0;
        let access = format!("{receiver}.{name}");
        let (start, end) = method.text.split_once(&format!("\n\tclear({access})\n"))?;
        let (code, body) =
            (bare(end), bare(&method.text[method.text.find(method.head)? + method.head.len()..]));
        // These uses can't pass the map on.
        let forms = [format!("{access}["), format!("len({access})"), format!("delete({access},")];
        let is_local = count(start, name) == 0
            && forms.iter().map(|form| code.matches(form).count()).sum::<usize>() == count(end, name)
            && body.matches(&format!("{receiver}.")).count() == count(&body, receiver)
            && count(&body, "func") == 0
            && package.iter().filter(|file| count(file, name) > 0).count() == 1;
        (is_local && !may_recur(method, &body, package)).then(|| {
            // Another field's name may begin with this one's.
            let local = |text: String, form: &String| text.replace(form, &form.replace(&access, name));
            let end = forms.iter().fold(end.to_owned(), local);
            rest.replacen(method.text, &format!("{start}\n\t{name} := {made}\n{end}"), 1)
        })
    }
}

/// An inner call would clear the field of the outer one.
fn may_recur(method: &Declaration<'_>, body: &str, package: &[String]) -> bool {
    let files: Vec<_> = package.iter().map(|text| Outline::of(text)).collect();
    let code = files.iter().flat_map(|file| &file.declarations).filter(|one| !one.head.starts_with("type "));
    method.is_among(&reached(words(body).map(str::to_owned).collect::<BTreeSet<_>>(), code))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only the fixed text has what is in braces of two.
    const TEXT: &str = "package p\ntype T struct {\n\tn int\n{{\tseen map[string]bool // keys\n}}}\n\
        func New() *T {\n\treturn &T{\n{{\t\tseen: make(map[string]bool),\n}}\t}\n}\n\
        func (t *T) read() {\n\tt.n = 0\n{{\tclear(t.seen)\n\tt.seen[t.key()] = len(t.seen) > 0\n}}}\n\
        func (t *T) key() string {\n\treturn \"\"\n}\n";

    fn port(text: &str, other: &str) -> Option<String> {
        let old: String =
            text.split("{{").map(|part| part.split_once("}}").map_or(part, |(_, rest)| rest)).collect();
        let new = text.replace("{{", "").replace("}}", "");
        localised(&old, &new, || vec![new.clone(), other.to_owned()])
    }

    #[test]
    fn a_map_that_each_call_clears_becomes_a_variable() {
        let ported = port(TEXT, "// seen").unwrap();
        assert!(ported.contains("\tn int\n}") && ported.contains("&T{\n\t}"), "{ported}");
        assert!(
            ported.contains("0\n\tseen := make(map[string]bool)\n\tseen[t.key()] = len(seen) > 0\n}"),
            "{ported}"
        );
    }

    #[test]
    fn a_field_with_a_longer_name_stays() {
        let ported = port(&TEXT.replace("> 0\n", "> 0\n\tt.seenAll++\n"), "").unwrap();
        assert!(ported.contains("\tt.seenAll++\n"), "{ported}");
    }

    #[test]
    fn a_map_that_may_outlast_a_call_stays_a_field() {
        for (old, new) in [
            ("\tclear(t.seen)\n", "\tif t.n > 0 {\n\t\tclear(t.seen)\n\t}\n\tclear(other)\n"),
            ("t.n = 0", "t.n = len(t.seen)"),
            ("> 0\n", "> 0\n\tkeep(t.seen)\n"),
            ("> 0\n", "> 0\n\tgo func() { t.seen[\"\"] = true }()\n"),
            ("> 0\n", "> 0\n\tt = t.next\n"),
            ("> 0\n", "> 0\n\t_ = t.next.seen[\"\"]\n"),
            ("return \"\"", "t.read()"),
            ("return \"\"", "t.seen[\"\"] = true"),
            ("seen: make(map[string]bool)", "seen: shared"),
            ("\tn int\n", "\tn int\n\tseen map[string]bool\n"),
        ] {
            assert_eq!(port(&TEXT.replace(old, new), ""), None, "{new}");
        }
        assert_eq!(port(TEXT, "func (t *T) Seen() int { return len(t.seen) }"), None);
    }
}
