//! Finds the name that someone has probably meant.

/// Longer names are compared by their beginnings.
const LETTERS_MAX: usize = 200;

/// The one of `known` that takes the fewest changes of letters to reach from `name`. Case doesn't count.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let letters = |text: &str| text.to_lowercase().chars().take(LETTERS_MAX).collect::<Vec<_>>();
    let name = letters(name);
    known.into_iter().min_by_key(|other| (distance(&name, &letters(other)), *other))
}

/// After Levenshtein.
fn distance(a: &[char], b: &[char]) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (done, letter) in a.iter().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], done + 1);
        for (index, other) in b.iter().enumerate() {
            let best = (diagonal + usize::from(letter != other)).min(row[index] + 1).min(row[index + 1] + 1);
            diagonal = std::mem::replace(&mut row[index + 1], best);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_name_behind_a_typing_error() {
        let known = ["errors", "latency", "eu-west", "us-west"];
        for (typed, meant) in [("ERRORS", "errors"), ("latncy", "latency"), ("eu-wset", "eu-west")] {
            assert_eq!(nearest(typed, known), Some(meant));
        }
        assert_eq!(nearest("any", []), None);
    }
}
