//! The links by which an advisory names the changes of its fix.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::recipe::{Commit, is_inner_path};

const GERRIT: &str = "https://go-review.googlesource.com/c/";
const GITHUB: &str = "https://github.com/";
const PULL: (&str, &str) = (GITHUB, "/pull/");
const ISSUE: (&str, &str) = (GITHUB, "/issues/");
const ADVISORY: (&str, &str) = (GITHUB, "/security/advisories/");
const MERGE_REQUEST: (&str, &str) = ("https://", "/-/merge_requests/");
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

/// A pull request, an issue or a project's advisory on GitHub, a merge request of GitLab, or a change in Go's Gerrit.
/// The messages of its commits name it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Review {
    project: String,
    name: String,
    /// The parts of its link before and after the project.
    form: (&'static str, &'static str),
}

impl FixLink {
    /// The address of its repository.
    pub fn repository(&self) -> String {
        match self {
            Self::Commit(commit) => commit.repository.clone(),
            Self::Review(review) => review.repository(),
        }
    }

    /// Reads a link in an advisory for this component. `None` if it doesn't lead to a repository.
    pub fn of(url: &str, component: &str) -> Option<Self> {
        let url = match url.strip_prefix("https://go.dev/cl/") {
            // The releases of Go itself have copies of such a change, with other numbers.
            Some(number) => format!("{GERRIT}{}/+/{number}", component.strip_prefix("golang.org/x/")?),
            None => usual_form(url),
        };
        // The commits that name an advisory need not be its whole fix.
        let review = Review::try_from(url.clone()).ok().filter(|review| review.form != ADVISORY);
        // Go's advisories link to issues of Go itself.
        let review = review.filter(|review| review.form != ISSUE || component.contains(':'));
        url.try_into().map(Self::Commit).ok().or(review.map(Self::Review))
    }
}

/// A link with HTTPS, in which a commit is written as GitHub does.
fn usual_form(url: &str) -> String {
    let url = url.trim().replacen("http://", "https://", 1).replacen("https://www.github.com/", GITHUB, 1);
    let of_gitweb = || {
        let (top, query) = url.split_once('?')?;
        let value = |key| query.split([';', '&']).find_map(|pair| pair.strip_prefix(key));
        match value("p=") {
            Some(project) => Some(format!("{}/{project}/commit/{}", top.trim_end_matches('/'), value("h=")?)),
            None => Some(format!(
                "{}/commit/{}",
                top.trim_end_matches('/').strip_suffix("/commit")?,
                value("id=")?
            )),
        }
    };
    // The commits of a pull request may have been squashed since.
    of_gitweb().unwrap_or_else(|| {
        if url.contains(PULL.1) { url.clone() } else { url.replacen("/commits/", "/commit/", 1) }
    })
}

/// Whether a text has this id as a word of its own.
pub fn mentions(text: &str, id: &str) -> bool {
    text.match_indices(id).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + id.len()..].starts_with(char::is_alphanumeric)
    })
}

impl Review {
    /// The address of its repository.
    pub fn repository(&self) -> String {
        format!(
            "{}{}",
            if self.form == CHANGE { "https://go.googlesource.com/" } else { self.form.0 },
            self.project
        )
    }

    /// Whether a commit with this message has merged it.
    pub fn is_merged_by(&self, message: &str) -> bool {
        let (subject, number) = (message.lines().next().unwrap_or_default(), &self.name);
        if self.form == ADVISORY {
            subject.contains(number)
                || message.lines().any(|line| line.starts_with("Fixes") && line.contains(number))
        } else if self.form == ISSUE {
            let closes = |line: &&str| {
                ["fix", "close", "resolve"].iter().any(|verb| line.to_ascii_lowercase().starts_with(verb))
            };
            message.lines().filter(closes).chain([subject]).any(|line| mentions(line, &format!("#{number}")))
        } else if self.form == PULL {
            // A number in the middle may only mention it.
            let mut numbers = subject.split_whitespace().rev().take_while(|word| word.starts_with("(#"));
            subject.starts_with(&format!("Merge pull request #{number} "))
                || numbers.any(|word| word == format!("(#{number})"))
        } else if self.form == MERGE_REQUEST {
            let path = self.project.split_once('/').unwrap_or_default().1;
            message.lines().any(|line| line == format!("See merge request {path}!{number}"))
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
        [PULL, ISSUE, ADVISORY, CHANGE, MERGE_REQUEST]
            .into_iter()
            .find_map(read)
            .ok_or("it is no link to a review")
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
    fn each_host_has_its_own_link_to_a_commit() {
        let hash = "0123456789".repeat(4);
        for (url, repository) in [
            ("http://www.github.com/a/b/commit/HASH#diff-1", "https://github.com/a/b"),
            ("https://bitbucket.org/a/b/commits/HASH", "https://bitbucket.org/a/b"),
            ("https://gitlab.example.org/a/b/-/commit/HASH", "https://gitlab.example.org/a/b"),
            ("https://example.org/repos/asf?p=b.git;a=commit;h=HASH", "https://example.org/repos/asf/b.git"),
            ("https://example.org/b.git/commit/?id=HASH", "https://example.org/b.git"),
        ] {
            let commit = format!("{repository}/commit/{hash}").try_into().unwrap();
            assert_eq!(
                FixLink::of(&url.replace("HASH", &hash), "a:b"),
                Some(FixLink::Commit(commit)),
                "{url}"
            );
        }
    }

    #[test]
    fn an_issue_is_found_by_the_commits_that_close_it() {
        let url = "https://github.com/a/b/issues/12";
        let Some(FixLink::Review(issue)) = FixLink::of(url, "a:b") else { panic!() };
        let messages =
            ["Fix #12: dots", "Reject dots\n\nCloses #12.", "Fix #123", "Tidy\n\nSee #12", "Fix c/d#12"];
        assert_eq!(messages.map(|text| issue.is_merged_by(text)), [true, true, false, false, false]);
        assert_eq!(FixLink::of(url, "example.org/b"), None);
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
        let request = review("https://git.example.org/a/b/-/merge_requests/12/diffs");
        assert_eq!(request.repository(), "https://git.example.org/a/b");
        let messages =
            ["a/b!12", "a/b!123", "c/b!12"].map(|name| format!("Merge\n\nSee merge request {name}"));
        assert_eq!(messages.map(|text| request.is_merged_by(&text)), [true, false, false]);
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
