//! Reads a Go package as declarations that can be compared between versions, whatever their file, order, layout or comments.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::path::PathBuf;
use std::rc::Rc;

use super::source::{is_in_word, words};

/// The name that stands for a package's assembly, C code and embedded files.
const OTHER_FILES: &str = "files other than Go";

/// The same in each version of a declaration.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) name: String,
    /// The type of a method, or nothing.
    pub(super) receiver: String,
}

impl Key {
    pub(super) fn is_other_files(&self) -> bool {
        self.name == OTHER_FILES
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.receiver, if self.receiver.is_empty() { "" } else { "." }, self.name)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Kind {
    Function,
    Type,
    #[default]
    Value,
}

/// A function, a type, a constant or a variable.
#[derive(Debug, Clone, Default)]
pub(super) struct Item {
    pub(super) key: Key,
    pub(super) kind: Kind,
    digest: u64,
    /// The digest of what its users are compiled against, apart from its members.
    signature: u64,
    /// The fields of a struct, and the methods of an interface.
    pub(super) members: Vec<Item>,
    /// Whether it is a field without a tag. Those matter only where they are used.
    pub(super) is_plain: bool,
    /// The identifiers in its code that follow no dot, and those that do. Those of plain fields are left out.
    pub(super) names: BTreeSet<String>,
    pub(super) selectors: BTreeSet<String>,
    /// The path and the name of all that it may use of other packages.
    pub(super) imported: BTreeSet<(String, String)>,
    /// The fields and variables to which it gives a value, each with the digest of that expression.
    pub(super) assigned: BTreeSet<(String, u64)>,
    /// The methods of the interfaces in it.
    pub(super) required: BTreeSet<String>,
}

impl Item {
    pub(super) fn words(&self) -> impl Iterator<Item = &String> {
        self.members.iter().chain([self]).flat_map(|part| part.names.iter().chain(&part.selectors))
    }
}

/// The declarations of a file.
pub(super) type Items = Vec<Rc<Item>>;

#[derive(Debug, Default)]
pub(super) struct Package {
    pub(super) files: BTreeMap<PathBuf, Items>,
    /// Several files may declare a key, under different constraints.
    pub(super) items: BTreeMap<Key, Items>,
}

impl Package {
    pub(super) fn new(files: BTreeMap<PathBuf, Items>) -> Self {
        let mut items = BTreeMap::<_, Items>::new();
        for item in files.values().flatten() {
            items.entry(item.key.clone()).or_default().push(Rc::clone(item));
        }
        Self { files, items }
    }

    pub(super) fn get(&self, key: &Key) -> &[Rc<Item>] {
        self.items.get(key).map_or(&[], Vec::as_slice)
    }

    /// Whether a declaration differs for code that has these `words`.
    pub(super) fn differs(&self, other: &Self, key: &Key, words: Option<&BTreeSet<String>>) -> bool {
        let form = |item: &Rc<Item>| {
            let is_used =
                |field: &&Item| field.is_plain && words.is_none_or(|all| all.contains(&field.key.name));
            (item.digest, item.members.iter().filter(is_used).map(|field| field.digest).collect::<Vec<_>>())
        };
        let [ours, theirs] =
            [self, other].map(|side| side.get(key).iter().map(form).collect::<BTreeSet<_>>());
        ours != theirs
    }

    /// The names in a declaration whose users can't be compiled against both versions: its own, and those of members.
    pub(super) fn incompatible<'p>(&'p self, other: &'p Self, key: &Key) -> BTreeSet<&'p String> {
        let [ours, theirs] = [self, other].map(|side| {
            let parts = side.get(key).iter().flat_map(|item| item.members.iter().chain([&**item]));
            parts.map(|part| (&part.key.name, part.signature)).collect::<BTreeSet<_>>()
        });
        ours.symmetric_difference(&theirs).map(|(name, _)| *name).collect()
    }

    /// The files that `stringer` has written, each with its method. Such a method only names the constants of a type.
    pub(super) fn stringers(&self) -> impl Iterator<Item = (&PathBuf, &Key)> {
        self.files.iter().filter_map(|(path, items)| {
            let method = &items.iter().find(|item| item.key.name == "String")?.key;
            let table = format!("_{}_", method.receiver);
            let is_table = |item: &Rc<Item>| item.kind == Kind::Value && item.key.name.starts_with(&table);
            let is_part = |item: &Rc<Item>| item.key == *method || item.key.name == "_" || is_table(item);
            (items.iter().any(is_table) && items.iter().all(is_part)).then_some((path, method))
        })
    }

    /// Whether code that differs from an `old` version may turn a value into text, other than that of an error.
    pub(super) fn formats_values(&self, old: &Self) -> bool {
        let formats = |word: &String| {
            ["Sprint", "Fprint", "Append", "Stringer"].iter().any(|start| word.starts_with(start))
        };
        old.changed(self).iter().flat_map(|key| self.get(key)).any(|item| item.words().any(formats))
    }

    pub(super) fn without(self: &Rc<Self>, paths: &[PathBuf]) -> Rc<Self> {
        if paths.is_empty() {
            return Rc::clone(self);
        }
        let mut files = self.files.clone();
        files.retain(|path, _| !paths.contains(path));
        Rc::new(Self::new(files))
    }

    /// The declarations that the other version adds, removes or changes.
    pub(super) fn changed(&self, other: &Self) -> BTreeSet<Key> {
        self.items
            .keys()
            .chain(other.items.keys())
            .filter(|key| self.differs(other, key, None))
            .cloned()
            .collect()
    }
}

pub(super) fn digest(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// A file that is not Go, or the C code in one that is.
pub(super) fn other_file(content: &[u8]) -> Rc<Item> {
    let key = Key { name: OTHER_FILES.to_owned(), ..Key::default() };
    Rc::new(Item { key, digest: digest(content), ..Item::default() })
}

fn is_word(token: &str) -> bool {
    token.starts_with(|first: char| is_in_word(first) && !first.is_ascii_digit())
}

/// Words, literals, directives and single signs, with the semicolons that the compiler inserts at the ends of lines.
fn tokens(mut text: &str) -> Vec<&str> {
    let mut all = Vec::<&str>::new();
    while let Some(first) = text.chars().next() {
        let length = match super::source::opaque_length(text) {
            0 if is_in_word(first) => text.find(|letter| !is_in_word(letter)).unwrap_or(text.len()),
            0 if text.starts_with("++") || text.starts_with("--") => 2,
            length => length.max(first.len_utf8()),
        };
        let token;
        (token, text) = text.split_at(length);
        let ends_statement = |last: &&str| {
            last.starts_with(|first| is_in_word(first) || ")]}\"'`".contains(first))
                || ["++", "--"].contains(last)
        };
        match token {
            "\n" if all.last().is_some_and(ends_statement) => all.push(";"),
            "}" if all.ends_with(&["interface", "{"]) => drop(all.splice(all.len() - 2.., ["any"])),
            "}" | ")" if matches!(all.last(), Some(&(";" | ","))) => {
                drop(all.splice(all.len() - 1.., [token]));
            }
            _ if token.starts_with("//go:") && !token.starts_with("//go:generate") => {
                all.push(token.trim_end());
            }
            _ if first.is_whitespace() || first == '\u{feff}' || first == '/' && length > 1 => {}
            _ => all.push(token),
        }
    }
    all
}

/// The parts between the semicolons outside of brackets.
fn statements<'t, 'a>(tokens: &'t [&'a str]) -> impl Iterator<Item = &'t [&'a str]> {
    let mut depth = 0_usize;
    let is_end = move |token: &&str| {
        depth = (depth + usize::from(["(", "[", "{"].contains(token)))
            .saturating_sub([")", "]", "}"].contains(token).into());
        depth == 0 && *token == ";"
    };
    tokens.split(is_end).filter(|statement| !statement.is_empty())
}

/// The expression with which some code begins.
fn expression<'t, 'a>(tokens: &'t [&'a str]) -> &'t [&'a str] {
    let mut depth = 0_isize;
    let is_inside = |token: &&&str| {
        depth += isize::from(["(", "[", "{"].contains(token)) - isize::from([")", "]", "}"].contains(token));
        depth > 0 || depth == 0 && ![",", ";"].contains(token)
    };
    &tokens[..tokens.iter().take_while(is_inside).count()]
}

/// The parameters and results of a function.
fn without_body<'t, 'a>(tokens: &'t [&'a str]) -> &'t [&'a str] {
    let mut depth = 0_isize;
    let start = tokens.iter().rposition(|token| {
        depth += isize::from(*token == "}") - isize::from(*token == "{");
        depth == 0
    });
    &tokens[..start.filter(|_| tokens.last() == Some(&"}")).unwrap_or(tokens.len())]
}

fn split_directives<'t, 'a>(tokens: &'t [&'a str]) -> (&'t [&'a str], &'t [&'a str]) {
    tokens.split_at(tokens.iter().take_while(|token| token.starts_with("//")).count())
}

/// What the declarations of one file share.
#[derive(Default)]
struct File<'a> {
    constraints: Vec<&'a str>,
    /// The path of each qualifier, and the paths whose qualifier is unknown.
    imports: BTreeMap<&'a str, &'a str>,
    unqualified: Vec<&'a str>,
}

/// The declarations of a Go file.
pub(super) fn parse(text: &str) -> Items {
    let (all, mut file, mut items) = (tokens(text), File::default(), Items::new());
    let qualifiers: BTreeSet<_> = all.windows(2).filter(|pair| pair[1] == ".").map(|pair| pair[0]).collect();
    for statement in statements(&all) {
        let (directives, [keyword, rest @ ..]) = split_directives(statement) else { continue };
        let members = match rest {
            ["(", members @ .., ")"] if *keyword != "func" => members,
            _ => rest,
        };
        let mut repeated: &[&str] = &[];
        for (position, member) in statements(members).enumerate() {
            let (inner, member) = split_directives(member);
            let directives = &[directives, inner, &[keyword]].concat();
            match *keyword {
                "package" => file.constraints.clone_from(directives),
                "import" => file.import(member, &qualifiers),
                "func" => items.push(Rc::new(file.function(directives, member))),
                "type" => items.push(Rc::new(file.kind(directives, member))),
                _ => {
                    let count =
                        member.iter().skip(1).step_by(2).take_while(|token| **token == ",").count() + 1;
                    let (names, value) = member.split_at(member.len().min(2 * count - 1));
                    repeated = if value.is_empty() { repeated } else { value };
                    for (at, name) in names.iter().step_by(2).enumerate() {
                        let mut item = file.item(name, directives, repeated);
                        item.digest =
                            digest((item.digest, at, repeated.contains(&"iota").then_some(position)));
                        items.push(Rc::new(item));
                    }
                }
            }
        }
    }
    items.extend(text.split_once("\nimport \"C\"").map(|(code, _)| other_file(code.as_bytes())));
    items
}

impl<'a> File<'a> {
    fn import(&mut self, tokens: &[&'a str], qualifiers: &BTreeSet<&'a str>) {
        let Some((path, alias)) = tokens.split_last().filter(|(_, alias)| **alias != ["_"]) else { return };
        let path = path.trim_matches(['"', '`']);
        let is_version =
            |part: &str| part.strip_prefix('v').is_some_and(|number| number.parse::<u8>().is_ok());
        let last =
            path.rsplit('/').find(|part| !is_version(part) || qualifiers.contains(part)).unwrap_or(path);
        let name = alias.first().copied().or_else(|| words(last).find(|word| qualifiers.contains(word)));
        match name.filter(|name| *name != "." && !self.imports.contains_key(name)) {
            Some(name) => drop(self.imports.insert(name, path)),
            None => self.unqualified.push(path),
        }
    }

    fn function(&self, directives: &[&str], tokens: &[&str]) -> Item {
        let end = tokens.iter().position(|token| *token == ")").filter(|_| tokens[0] == "(");
        let (receiver, rest) = tokens.split_at(end.map_or(0, |end| end + 1));
        let (name, rest) = rest.split_first().unwrap_or((&"", &[]));
        let (signature, code) = (digest(without_body(rest)), [receiver, rest].concat());
        let mut item = Item { kind: Kind::Function, signature, ..self.item(name, directives, &code) };
        let owner = receiver.iter().take_while(|token| **token != "[").filter(|token| is_word(token)).last();
        owner.copied().unwrap_or_default().clone_into(&mut item.key.receiver);
        item.names.extend((rest.last() != Some(&"}")).then(|| OTHER_FILES.to_owned()));
        item
    }

    fn kind(&self, directives: &[&str], tokens: &[&str]) -> Item {
        let (name, rest) = tokens.split_first().unwrap_or((&"", &[]));
        let (keyword @ ("struct" | "interface"), ["{", members @ .., "}"]) =
            rest.split_first().map_or_default(|(first, rest)| (*first, rest))
        else {
            return Item { kind: Kind::Type, signature: digest(rest), ..self.item(name, directives, rest) };
        };
        let (mut all, mut rest) = (Vec::new(), vec![keyword, "{"]);
        for member in statements(members) {
            let is_tagged = member[member.len() - 1].starts_with(['`', '"']);
            let code = &member[..member.len() - usize::from(is_tagged)];
            let count = code.iter().skip(1).step_by(2).take_while(|token| **token == ",").count() + 1;
            let (names, kind) = match code {
                [name, next, ..] if is_word(name) && *next != "." => {
                    code.split_at(code.len().min(2 * count - 1))
                }
                _ => (&code[code.len().saturating_sub(1)..], &[][..]),
            };
            let is_embedded = matches!(kind, [] | ["[", .., "]"]);
            let is_plain = keyword == "struct" && !is_tagged && !is_embedded;
            for name in names.iter().step_by(2) {
                let own = self.item(name, &[], kind);
                all.push(Item { digest: digest((name, kind)), signature: digest(kind), is_plain, ..own });
            }
            rest.extend(member.iter().chain(&[";"]).filter(|_| !is_plain));
        }
        Item { kind: Kind::Type, members: all, ..self.item(name, directives, &rest) }
    }

    fn item(&self, name: &str, directives: &[&str], tokens: &[&str]) -> Item {
        let [mut names, mut selectors, mut required] = [(); 3].map(|()| BTreeSet::new());
        let (mut imported, mut assigned, mut is_in_interface) = (BTreeSet::new(), BTreeSet::new(), false);
        for (at, token) in tokens.iter().copied().enumerate() {
            is_in_interface = token == "interface" || is_in_interface && token != "}";
            if !is_word(token) {
                continue;
            }
            match &tokens[..at] {
                [.., before, "."] if *before != "." => {
                    selectors.insert(token);
                    imported.extend(self.imports.get(before).map(|path| (*path, token)));
                }
                _ => drop(names.insert(token)),
            }
            match &tokens[at + 1..] {
                [":" | "=", value @ ..] if value.first() != Some(&"=") => {
                    assigned.insert((token.to_owned(), digest(expression(value))));
                }
                ["(", ..] if is_in_interface => drop(required.insert(token)),
                _ => {}
            }
        }
        // The same text means something else once `rand` is another package.
        let digest = digest((&self.constraints, directives, tokens, &imported));
        let has_files = directives.iter().any(|line| line.starts_with("//go:embed"))
            || imported.iter().any(|(path, _)| *path == "C");
        names.extend(has_files.then_some(OTHER_FILES));
        imported.extend(
            self.unqualified.iter().flat_map(|path| names.union(&selectors).map(move |name| (*path, *name))),
        );
        let [names, selectors, required] =
            [names, selectors, required].map(|all| all.into_iter().map(str::to_owned).collect());
        let imported = imported.into_iter().map(|(path, name)| (path.to_owned(), name.to_owned())).collect();
        let key = Key { name: name.to_owned(), ..Key::default() };
        Item { key, digest, names, selectors, imported, assigned, required, ..Item::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_code_can_begin_to_depend_on_a_formatted_value() {
        let package = |body: &str| {
            Package::new(
                [("".into(), parse(&format!("func f() {{ {body} }}; func g() {{ fmt.Sprint(k) }}")))].into(),
            )
        };
        let formats = |body| package(body).formats_values(&package(""));
        assert_eq!(
            ["fmt.Errorf(k)", "deny(fmt.Sprint(k))", "k.(fmt.Stringer)"].map(formats),
            [false, true, true]
        );
    }

    #[test]
    fn only_a_file_with_nothing_but_the_names_of_constants_is_a_stringer() {
        let generated = "func _() {}; const _T_name = 1; var _T_index = 2; func (T) String() {}";
        let count = |text: &str| Package::new([("".into(), parse(text))].into()).stringers().count();
        assert_eq!(count(generated), 1);
        for other in [
            "func (T) String() {}",
            &generated.replace("_T_i", "i"),
            &generated.replace("func _", "func init"),
        ] {
            assert_eq!(count(other), 0, "{other}");
        }
    }

    fn changed(sides: [&str; 2]) -> String {
        let [old, new] = sides.map(|text| Package::new([("a.go".into(), parse(text))].into()));
        old.changed(&new).iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    }

    const SAMPLE: &str = "package p\r\nimport (\n\t\"a/b\"\n)\n// A.\nfunc (t *T[K]) f(x any) {\n\tb.G( /* c */\n\t\tx,\n\t)\n}\nvar (\n\tc, d = `\nfunc`, '\\''\n)\n";

    #[test]
    fn layout_order_and_comments_change_nothing() {
        let other = "package p; import \"a/b\"; var c, d = `\nfunc`, '\\''; func (t *T[K]) f(x interface{}) { b.G(x) }";
        assert_eq!(changed([SAMPLE, other]), "");
        assert_eq!(changed([SAMPLE, ""]), "c d T.f");
    }

    #[test]
    fn the_same_text_may_have_another_meaning() {
        assert_eq!(changed([SAMPLE, &SAMPLE.replace("a/b", "other/b/v2")]), "T.f");
        assert_eq!(changed([SAMPLE, &format!("//go:build debug\n{SAMPLE}")]), "c d T.f");
        assert_eq!(changed(["const (a = iota; b; z = 1)", "const (a = iota; n; b; z = 1)"]), "b n");
        assert_eq!(changed(["var a, b = f()", "var b, a = f()"]), "a b");
    }

    #[test]
    fn only_signatures_and_members_concern_the_users_of_a_declaration() {
        let text = "func f(a byte) { x }; type T struct { a, b byte; c byte `x`; p.E }; type I interface { M() }; type N byte";
        let incompatible = |old: &str, new: &str| {
            let sides = [text, &text.replace(old, new)];
            let [old, new] = sides.map(|text| Package::new([("a.go".into(), parse(text))].into()));
            let all = old.changed(&new).into_iter().flat_map(|key| old.incompatible(&new, &key));
            all.cloned().collect::<Vec<_>>().join(" ")
        };
        assert_eq!([incompatible("{ x }", "{ if y { x } }"), incompatible("`x`", "`y`")], [""; 2]);
        assert_eq!(incompatible("byte", "uint"), "N a b c f");
        assert_eq!([incompatible("p.E", "*F; d T"), incompatible("M()", "M(); O()")], ["E F d", "O"]);
    }

    #[test]
    fn any_part_of_a_file_can_be_read() {
        for (start, end) in (0..SAMPLE.len()).flat_map(|end| (0..=end).map(move |start| (start, end))) {
            let text = [&SAMPLE[..start], "ä", &SAMPLE[end..]].concat();
            assert_eq!(changed([&text, &text]), "");
        }
    }
}
