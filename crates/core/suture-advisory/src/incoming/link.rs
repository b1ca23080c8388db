//! The links by which an advisory names the changes of its fix.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::recipe::{Commit, is_inner_path};

const GERRIT: &str = "https://go-review.googlesource.com/c/";
const GITHUB: &str = "https://github.com/";
const PULL: (&str, &str) = (GITHUB, "/pull/");
const ADVISORY: (&str, &str) = (GITHUB, "/security/advisories/");
const CHANGE: (&str, &str) = (GERRIT, "/+/");

/// One change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum FixLink {
    /// By its hash.
    Commit(Commit),
    /// By the number of its review.
    Review(Review),
}

/// A pull request or a project's advisory on GitHub, or a change in Go's Gerrit. The messages of its commits name it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Review {
    project: String,
    name: String,
    /// The parts of its link before and after the project.
    form: (&'static str, &'static str),
}

impl FixLink {
    /// Reads a link in an advisory for this component. `None` if it doesn't lead to a repository.
    pub fn of(url: &str, component: &str) -> Option<Self> {
        let url = match url.strip_prefix("https://go.dev/cl/") {
            // The releases of Go itself have copies of such a change, with other numbers.
            Some(number) => format!("{GERRIT}{}/+/{number}", component.strip_prefix("golang.org/x/")?),
            None => url.to_owned(),
        };
        // The commits that name an advisory need not be its whole fix.
        let review = Review::try_from(url.clone()).ok().filter(|review| review.form != ADVISORY);
        url.try_into().map(Self::Commit).ok().or(review.map(Self::Review))
    }
}

impl Review {
    /// The address of its repository.
    pub fn repository(&self) -> String {
        format!(
            "{}{}",
            if self.form.0 == GITHUB { GITHUB } else { "https://go.googlesource.com/" },
            self.project
        )
    }

    /// Whether a commit with this message has merged it.
    pub fn is_merged_by(&self, message: &str) -> bool {
        let (subject, number) = (message.lines().next().unwrap_or_default(), &self.name);
        if self.form == ADVISORY {
            subject.contains(number)
                || message.lines().any(|line| line.starts_with("Fixes") && line.contains(number))
        } else if self.form == PULL {
            // A number in the middle may only mention it.
            let mut numbers = subject.split_whitespace().rev().take_while(|word| word.starts_with("(#"));
            subject.starts_with(&format!("Merge pull request #{number} "))
                || numbers.any(|word| word == format!("(#{number})"))
        } else {
            message.lines().any(|line| line == format!("Reviewed-on: {self}"))
        }
    }
}

impl TryFrom<String> for Review {
    type Error = &'static str;

    fn try_from(url: String) -> Result<Self, Self::Error> {
        let read = |(start, middle)| {
            let (project, rest) = url.trim().strip_prefix(start)?.split_once(middle)?;
            let name = rest.split(['/', '#', '?']).next()?;
            let is_valid =
                if middle == ADVISORY.1 { name.starts_with("GHSA-") } else { name.parse::<u32>().is_ok() };
            (is_valid && is_inner_path(project)).then(|| Self {
                project: project.to_owned(),
                name: name.to_owned(),
                form: (start, middle),
            })
        };
        [PULL, ADVISORY, CHANGE].into_iter().find_map(read).ok_or("it is no link to a review")
    }
}

impl fmt::Display for Review {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}{}", self.form.0, self.project, self.form.1, self.name)
    }
}

impl From<Review> for String {
    fn from(review: Review) -> Self {
        review.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn review(url: &str) -> Review {
        let stored = serde_json::to_string(&FixLink::of(url, "golang.org/x/net")).unwrap();
        let FixLink::Review(review) = serde_json::from_str(&stored).unwrap() else { panic!("{stored}") };
        review
    }

    #[test]
    fn a_review_is_found_only_by_the_commit_that_has_merged_it() {
        let pull = review("https://github.com/a/b/pull/12/files");
        let merging = ["Fix (#12)", "Fix (#12) (#20)\n\ntext", "Merge pull request #12 from c/d"];
        let others =
            ["Fix (#123)", "Test for (#12) too (#13)", "Fix\n\n(#12)", "Merge pull request #123 from c/d"];
        assert!(
            merging.iter().all(|text| pull.is_merged_by(text))
                && !others.iter().any(|text| pull.is_merged_by(text))
        );
        let change = review("https://go.dev/cl/12");
        assert_eq!(change.repository(), "https://go.googlesource.com/net");
        let messages = [12, 123].map(|number| format!("fix\n\nReviewed-on: {GERRIT}net/+/{number}\n"));
        assert_eq!(messages.map(|text| change.is_merged_by(&text)), [true, false]);
        for url in ["https://go.dev/cl/12", "https://github.com/../pull/1", "https://github.com/a/b/pull/new"]
        {
            assert_eq!(FixLink::of(url, "stdlib"), None, "{url}");
        }
    }
}
