//! Shortens the long names of templates and generics for people. `--json` has them in full.

/// A name up to this length stays as it is.
const LENGTH_MAX: usize = 80;
/// Arguments that are nested deeper are never shown in a longer name.
const DEPTH_MAX: usize = 3;
const STRING: &str = "std::__cxx11::basic_string<char, std::char_traits<char>, std::allocator<char> >";

/// Leaves out type arguments, the innermost first, until the name is short or has none.
pub(super) fn brief(name: &str) -> String {
    let mut name = name.replace(STRING, "std::string");
    for depth in (0..=DEPTH_MAX).rev() {
        if name.chars().count() > LENGTH_MAX {
            name = down_to(&name, depth).unwrap_or(name);
        }
    }
    name
}

/// The name with only so many levels of arguments. `None` if its brackets don't match, as in `operator<`.
fn down_to(name: &str, levels: usize) -> Option<String> {
    // For each open bracket, whether it has arguments. That of Rust's `<T as Trait>` has none.
    let (mut short, mut open, mut depth, mut before) = (String::new(), Vec::new(), 0, ' ');
    for next in name.chars() {
        if next == '>' && before != '-' {
            depth -= usize::from(open.pop()?);
        }
        short.extend((depth <= levels).then_some(next));
        if next == '<' {
            let has_arguments = before.is_alphanumeric() || before == '_';
            open.push(has_arguments);
            depth += usize::from(has_arguments);
            short.extend((has_arguments && depth == levels + 1).then_some('…'));
        }
        before = next;
    }
    open.is_empty().then_some(short)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_name_loses_its_innermost_arguments() {
        let long = "l".repeat(LENGTH_MAX);
        let rows = [
            (format!("log({STRING} const&)"), "log(std::string const&)".to_owned()),
            ("Map<A<B<C<D<E>>>>>::get".to_owned(), "Map<A<B<C<D<E>>>>>::get".to_owned()),
            (format!("Map<Key, Vec<{long}>>::get"), "Map<Key, Vec<…>>::get".to_owned()),
            (format!("<Box<fn() -> {long}> as Trait>::call"), "<Box<…> as Trait>::call".to_owned()),
            (format!("operator<(Vec<{long}>)"), format!("operator<(Vec<{long}>)")),
            (format!("{long}>"), format!("{long}>")),
        ];
        for (name, expected) in rows {
            assert_eq!(brief(&name), expected);
        }
    }
}
