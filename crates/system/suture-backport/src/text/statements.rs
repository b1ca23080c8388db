//! Merges Java by statements, so that layout, comments, imports and edits of neighbouring statements are no conflict.

use std::ops::Range;
use std::path::Path;

use suture_builder::changes::Content;
use suture_builder::{BuildError, patch};

use super::keeps_code;

/// The text up to the next `;`, `{` or `}`.
struct Statement<'a> {
    /// With the comments and spaces before it.
    text: &'a str,
    /// Its tokens, in one line.
    code: String,
}

/// The length of the comment, literal or word at the start of a text, or else of its first character.
fn token_length(text: &str) -> usize {
    let until =
        |start: usize, end: &str| text[start..].find(end).map_or(text.len(), |at| start + at + end.len());
    let is_in_word = |letter: char| letter.is_alphanumeric() || "_$".contains(letter);
    if let Some(quote) = ["\"\"\"", "\"", "'"].into_iter().find(|quote| text.starts_with(quote)) {
        let mut rest = text.char_indices().skip(quote.len());
        while let Some((at, letter)) = rest.next() {
            if letter == '\\' {
                rest.next();
            } else if text[at..].starts_with(quote) {
                return at + quote.len();
            }
        }
        text.len()
    } else if text.starts_with("//") {
        until(2, "\n")
    } else if text.starts_with("/*") {
        until(2, "*/")
    } else if text.starts_with("++") || text.starts_with("--") {
        2
    } else if text.starts_with(is_in_word) {
        text.find(|letter| !is_in_word(letter)).unwrap_or(text.len())
    } else {
        text.chars().next().map_or(0, char::len_utf8)
    }
}

/// The last one has the rest of the text.
fn statements(text: &str) -> Vec<Statement<'_>> {
    let (mut all, mut code, mut start, mut at) = (Vec::new(), String::new(), 0, 0);
    while at < text.len() {
        let token = &text[at..at + token_length(&text[at..])];
        at += token.len();
        if !(token.trim().is_empty() || token.starts_with("//") || token.starts_with("/*")) {
            code.extend([&*token.replace('\r', "").replace('\n', "\u{1}").replace('\0', "\u{2}"), " "]);
        }
        if [";", "{", "}"].contains(&token) {
            all.push(Statement { text: &text[start..at], code: std::mem::take(&mut code) });
            start = at;
        }
    }
    all.push(Statement { text: &text[start..], code });
    all
}

fn is_import(statement: &Statement<'_>) -> bool {
    statement.code.starts_with("import ")
}

/// Where imports can be inserted.
fn after_package(all: &[Statement<'_>]) -> usize {
    usize::from(all.first().is_some_and(|own| own.code.starts_with("package ")))
}

/// A ported file with the release's imports for the names that the port has brought in. An earlier change may have added those.
pub(crate) fn with_imports([running, ported, released]: [&str; 3]) -> String {
    let [running, ported, released] = [running, ported, released].map(statements);
    let (imports, code): (Vec<_>, Vec<_>) = ported.iter().partition(|own| is_import(own));
    let has = |own: &Statement<'_>, name: &str| own.code.split(' ').any(|token| token == name);
    let is_missing = |import: &&Statement<'_>| {
        let name = import.code.trim_end_matches([';', ' ']).rsplit(' ').next().unwrap_or_default();
        name != "*"
            && code.iter().any(|own| has(own, name))
            && !running.iter().chain(imports.iter().copied()).any(|own| has(own, name))
    };
    let (head, rest) = ported.split_at(after_package(&ported));
    let missing = released.iter().filter(|own| is_import(own)).filter(is_missing);
    head.iter().chain(missing).chain(rest).map(|own| own.text).collect()
}

/// One line for each.
fn lines(all: &[Statement<'_>]) -> String {
    all.iter().flat_map(|own| [&own.code, "\n"]).collect()
}

fn java<'c>(file: &Path, sides: [&'c Content; 3]) -> Option<[&'c str; 3]> {
    let [ours, old, new] = sides.map(|side| str::from_utf8(side.as_ref()?).ok());
    file.extension().is_some_and(|end| end == "java").then_some([ours?, old?, new?])
}

/// Whether the first file of Java has the change from the second to the third, perhaps with more statements among the new ones.
pub(crate) fn contains(file: &Path, sides: [&Content; 3]) -> Result<bool, BuildError> {
    let Some(texts) = java(file, sides) else { return Ok(false) };
    let sides: [(Vec<_>, Vec<_>); 3] = texts.map(|text| statements(text).into_iter().partition(is_import));
    let imports = |side: usize, one: &Statement<'_>| sides[side].0.iter().any(|own| own.code == one.code);
    // A fix may import another class of the same name.
    if !sides[2].0.iter().all(|own| imports(0, own) || imports(1, own)) {
        return Ok(false);
    }
    let [ours, old, new] = sides.each_ref().map(|(_, code)| lines(code).into_bytes());
    let (own, later) = (patch::hunks([&old, &new])?, patch::hunks([&new, &ours])?);
    let is_altered = |[_, added]: &[Range<usize>; 2]| {
        later.iter().any(|[removed, _]| removed.start.max(added.start) < removed.end.min(added.end))
    };
    Ok(!own.iter().any(is_altered) && keeps_code([ours, old, new].map(|all| Some(all.into())).each_ref()))
}

/// Whether two edits of these statements have no clear order.
fn collide(one: &Range<usize>, other: &Range<usize>) -> bool {
    one.start < other.end && other.start < one.end || one == other
}

/// Merges the change from the second file to the third into the first. `None` if they conflict, or aren't Java.
pub(crate) fn merge(file: &Path, sides: [&Content; 3]) -> Result<Option<Content>, BuildError> {
    let Some(texts) = java(file, sides) else { return Ok(None) };
    let [(imports, ours), (old_imports, old), (new_imports, new)]: [(Vec<_>, Vec<_>); 3] =
        texts.map(|text| statements(text).into_iter().partition(is_import));
    let edits = |side| patch::hunks([lines(&old).as_bytes(), lines(side).as_bytes()]);
    let (drift, mut merged): (_, Vec<_>) = (edits(&ours)?, ours.iter().map(|own| own.text).collect());
    for [removed, added] in edits(&new)?.into_iter().rev() {
        if drift.iter().any(|[other, _]| collide(&removed, other)) {
            return Ok(None);
        }
        let before = drift.iter().rfind(|[other, _]| other.end <= removed.start);
        let start = before.map_or(removed.start, |[other, ours]| ours.end + removed.start - other.end);
        merged.splice(start..start + removed.len(), new[added].iter().map(|own| own.text));
    }
    // An import that the fix removes may be in use elsewhere.
    let is_new =
        |own: &&Statement<'_>| imports.iter().chain(&old_imports).all(|other| other.code != own.code);
    let at = after_package(&ours).min(merged.len());
    merged.splice(at..at, imports.iter().chain(new_imports.iter().filter(is_new)).map(|own| own.text));
    Ok(Some(Some(merged.concat().into_bytes().into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(texts: [&str; 3]) -> Option<String> {
        let sides = texts.map(|text| Some(text.as_bytes().into()));
        let content = merge("A.java".as_ref(), sides.each_ref()).unwrap()??;
        Some(String::from_utf8(content.to_vec()).unwrap())
    }

    #[test]
    fn the_running_layout_stays() {
        let ours = "package p;\nimport a.A;\nvoid f(int  x)\n{\n\tone(); // ;\n\ttwo(\"}\");\n}\n";
        let old = "package p;\nvoid f(int x) {\n first();\n two(\"}\");\n}\n";
        let new = "package p;\nimport b.B;\nvoid f(int x) {\n first();\n check();\n two(\"}\");\n}\n";
        assert_eq!(
            merged([ours, old, new]).unwrap(),
            "package p;\nimport a.A;\nimport b.B;\nvoid f(int  x)\n{\n\tone();\n check(); // ;\n\ttwo(\"}\");\n}\n"
        );
    }

    #[test]
    fn a_port_gets_only_the_imports_that_its_new_names_need() {
        let running = "package p;\nclass A { Own own; }\n";
        let ported =
            "package p;\nimport a.Had;\nclass A { Own own; Had had; int a = Limit.MAX * SIZE; } // Idle\n";
        let released = "package p;\nimport b.Had;\nimport b.Idle;\nimport b.Limit;\nimport b.Own;\nimport c.*;\n\
                        import static b.Sizes.SIZE;\nclass A {}\n";
        assert_eq!(
            with_imports([running, ported, released]),
            ported.replace("p;\n", "p;\nimport b.Limit;\nimport static b.Sizes.SIZE;\n")
        );
    }

    #[test]
    fn two_edits_of_one_statement_or_place_conflict() {
        for texts in [["a(1, 3);", "a(1, 2);", "a(4, 2);"], ["a(); x(); b();", "a(); b();", "a(); y(); b();"]]
        {
            assert_eq!(merged(texts), None);
        }
        assert_eq!(merged(["a(\" \");", "a(\"\");", "b(\"\");"]), None);
    }

    #[test]
    fn a_change_is_contained_only_with_all_its_statements_in_their_places() {
        let has = |ours: &str| {
            let sides = [ours, "a(); weak(); b(); c();", "import p.X; a(); x(); y(); b(); c();"];
            contains("A.java".as_ref(), sides.map(|text| Some(text.as_bytes().into())).each_ref()).unwrap()
        };
        assert!(has("import p.Y; import p.X; a(); /* Why. */ x(); more(); y(); b(); other();"));
        assert!(!has("import q.X; a(); x(); y(); b(); c();"));
        for code in ["a(); x(); b(); c();", "a(); x(); y(); weak(); b(); c();", "a(); y(); b(); c(); x();"] {
            let ours = &format!("import p.X; {code}");
            assert!(!has(ours), "{ours}");
        }
    }

    #[test]
    fn any_text_is_split_without_loss() {
        let (pieces, mut seed) =
            (["\"", "\"\"\"", "'", "\\", "/*", "*/", "//", "\n", ";", "{", "ä", "+"], 80_usize);
        for _ in 0..5000 {
            let piece = |_| {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                pieces[(seed >> 33) % pieces.len()]
            };
            let text: String = (0..12).map(piece).collect();
            let all = statements(&text);
            assert_eq!(all.iter().map(|own| own.text).collect::<String>(), text);
            assert!(all.iter().all(|own| !own.code.contains('\n')));
        }
    }
}
