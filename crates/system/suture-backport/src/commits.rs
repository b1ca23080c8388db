//! Fetches the commits of a fix, and finds their files in a component.

mod described;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use roxmltree::{Document, Node};
use suture_advisory::incoming::{FixLink, Review, mentions};
use suture_advisory::recipe::{Commit, is_inner_path};

use suture_classes::is_stamp_or_document;
use suture_classes::jar::Jar;

pub(crate) use self::described::Described;
use super::git::{Git, History};
use suture_builder::changes::{Changes, Content, TestFile, java_tests};
use suture_builder::{PortError, is_among_tests};

/// A larger commit is a release rather than a fix.
const FILES_MAX: usize = 500;
/// The most that the changed code of a commit may have, and also each of its directories of Java tests.
const BYTES_MAX: u64 = 64 << 20;
const TOO_LARGE: &str = "it changes more than";
const TEST_DIRECTORIES_MAX: usize = 8;
/// The directories with tests and documents, and the settings of CI.
const ASIDE: [&str; 9] =
    ["test", "tests", "testdata", "doc", "docs", "release-notes", ".changelog", ".github", "Jenkinsfile"];

/// A zip archive of each directory.
type Archives = BTreeMap<PathBuf, Rc<[u8]>>;

/// That of a directory of tests. Those for a newer JDK also use the helpers in `test`.
fn archives_of(directory: &Path, all: &Archives) -> Vec<Rc<[u8]>> {
    let wanted = BTreeSet::from([directory.to_owned(), directory.with_file_name("test")]);
    wanted.iter().filter_map(|own| all.get(own).cloned()).collect()
}

/// One commit.
#[derive(Clone)]
pub(crate) struct Fetched {
    /// Its changes against its first parent, without documents and the data of tests.
    pub(super) changes: Changes,
    /// The first line of its message.
    pub(super) subject: String,
    /// The directories in which it changes Java tests, for their helpers and resources.
    test_directories: Archives,
}

impl Fetched {
    /// The tests that it changes: those of Go by their paths in the module, of which `trees` are releases.
    pub(super) fn tests(&self, trees: &[&Path]) -> Vec<TestFile> {
        let root = root(&self.changes, trees);
        let test = |(path, sides): (&PathBuf, &[_; 2])| {
            let (path, archives) = match java_tests(path) {
                Some(directory) => (path.as_path(), archives_of(directory, &self.test_directories)),
                None => (path.strip_prefix(root.as_ref()?).ok().filter(|_| is_test(path))?, Vec::new()),
            };
            is_inner_path(&path.to_string_lossy()).then(|| TestFile {
                path: path.to_owned(),
                sides: sides.clone(),
                archives,
            })
        };
        self.changes.iter().filter_map(test).collect()
    }
}

/// Remembers the repositories that can't be reached, so that each is waited for once, and all that was fetched.
#[derive(Default)]
pub(crate) struct Repositories {
    unreachable: BTreeMap<String, String>,
    histories: BTreeMap<(String, String), History>,
    released: BTreeMap<String, BTreeSet<String>>,
    commits: BTreeMap<String, Fetched>,
    /// By a repository and two releases.
    described: BTreeMap<[String; 3], Rc<[Described]>>,
    /// The commits of a project share most of their files, which are then downloaded once.
    stores: BTreeMap<String, Git>,
    /// Whether commits come with all files of their tests, if those are within the limits.
    has_all_tests: bool,
}

impl Repositories {
    pub(crate) fn with_all_tests() -> Self {
        Self { has_all_tests: true, ..Self::default() }
    }

    pub(crate) fn fetch(&mut self, commit: &Commit) -> Result<Fetched, PortError> {
        if !self.commits.contains_key(&commit.hash) {
            let (repository, store) = (&commit.repository, self.stores.remove(&commit.repository));
            let has_all_tests = self.has_all_tests;
            let (fetched, git) = self.reach(repository, commit, || {
                let git = store.map_or_else(|| Git::new(repository), Ok)?;
                let fetched = match fetch(&git, commit, has_all_tests) {
                    Err(why) if has_all_tests && why.starts_with(TOO_LARGE) => fetch(&git, commit, false),
                    other => other,
                };
                Ok((fetched?, git))
            })?;
            self.stores.insert(repository.clone(), git);
            self.commits.insert(commit.hash.clone(), fetched);
        }
        Ok(self.commits[&commit.hash].clone())
    }

    /// The changes that Java's test `files` have had since their commits in a repository, up to a release.
    pub(super) fn later_tests(
        &mut self,
        repository: &str,
        release: &str,
        files: &[TestFile],
    ) -> Result<Vec<TestFile>, String> {
        let history = self.history(repository, &repository, release).map_err(|error| error.to_string())?;
        let (hash, _) =
            history.last().ok_or_else(|| format!("{repository} has no tag for {release}"))?.clone();
        let missing = || format!("the tests of {release} can't be read");
        let git = self.stores.get(repository).ok_or_else(missing)?;
        git.download_commit(repository, &hash)?;
        let archives = test_directories(git, (repository, &hash), files.iter().map(|file| &file.path));
        if archives.is_empty() {
            return Err(missing());
        }
        let later = |file: &TestFile| {
            let directory = java_tests(&file.path)?;
            let archive = archives.get(directory)?;
            let text = Jar::open(&**archive, archive.len() as u64).ok()?.read(file.path.to_str()?).ok()?;
            let sides = [file.sides[1].clone(), Some(text.into())];
            Some(TestFile { path: file.path.clone(), sides, archives: archives_of(directory, &archives) })
        };
        Ok(files.iter().filter_map(later).collect())
    }

    /// The changes of these links to the `fixed` release, without tests and documents, whether or not they can be ported.
    pub(super) fn changes(&mut self, links: &[FixLink], fixed: &str) -> Result<Changes, PortError> {
        let ([inside, outside], mut all) = (self.resolve(links, fixed)?, Changes::new());
        for commit in if inside.is_empty() { outside } else { inside } {
            for (path, sides) in self.fetch(&commit)?.changes {
                all.entry(path).or_insert(sides);
            }
        }
        all.retain(|path, sides| !is_aside(path) && !is_idle(path, sides));
        Ok(all)
    }

    /// The commits of these links that are in the history of the `fixed` release, in its order, and those that only other releases have.
    /// Anybody can make a commit that has an address in a project's repository, so all others are left out.
    /// So is a link that can't be followed, unless no other can.
    pub(super) fn resolve(&mut self, links: &[FixLink], fixed: &str) -> Result<[Vec<Commit>; 2], PortError> {
        let ([mut inside, mut outside], mut seen, mut failure) =
            ([Vec::new(), Vec::new()], BTreeSet::new(), None);
        for link in links {
            let result = match link {
                FixLink::Review(review) => self.merging(review, fixed).map(|commits| inside.extend(commits)),
                FixLink::Commit(commit) => self.is_before(commit, fixed).map(|place| match place {
                    Some(true) => inside.push(commit.clone()),
                    Some(false) => outside.push(commit.clone()),
                    None => {}
                }),
            };
            failure = failure.or(result.err());
        }
        if let Some(failure) = failure.filter(|_| inside.is_empty() && outside.is_empty()) {
            return Err(failure);
        }
        inside.sort_by_key(|commit| {
            let history = self.histories.get(&(commit.repository.clone(), fixed.to_owned()));
            history.into_iter().flatten().position(|(hash, _)| *hash == commit.hash).unwrap_or(usize::MAX)
        });
        for commits in [&mut inside, &mut outside] {
            commits.retain(|commit| seen.insert(commit.hash.clone()));
        }
        Ok([inside, outside])
    }

    /// Whether a commit is in the history of the `fixed` release. `None` if no release has it.
    fn is_before(&mut self, commit: &Commit, fixed: &str) -> Result<Option<bool>, PortError> {
        // A pseudo-version of Go ends with its commit.
        let is_inside = fixed.ends_with(&commit.hash[..12])
            || self.history(&commit.repository, commit, fixed)?.iter().any(|(hash, _)| *hash == commit.hash);
        Ok((is_inside || self.is_released(commit)?).then_some(is_inside))
    }

    /// Whether a link is known to lead to a commit that a release has.
    pub(super) fn is_in(&mut self, link: &FixLink, release: &str) -> bool {
        let FixLink::Commit(commit) = link else { return false };
        let history = self.history(&commit.repository, commit, release);
        history.is_ok_and(|all| all.iter().any(|(hash, _)| *hash == commit.hash))
    }

    /// The commits before a release whose messages have one of these ids. `None` if the release has no tag.
    pub(super) fn naming(
        &mut self,
        repository: &str,
        ids: &BTreeSet<String>,
        release: &str,
    ) -> Result<Option<Vec<Commit>>, PortError> {
        let history = self.history(repository, &repository, release)?;
        let found = history.iter().filter(|(_, message)| ids.iter().any(|id| mentions(message, id)));
        let commits = found.flat_map(|(hash, _)| format!("{repository}/commit/{hash}").try_into());
        Ok((!history.is_empty()).then(|| commits.collect()))
    }

    fn history(&mut self, repository: &str, link: &dyn ToString, fixed: &str) -> Result<&History, PortError> {
        let key = (repository.to_owned(), fixed.to_owned());
        if !self.histories.contains_key(&key) {
            let history =
                self.reach(repository, link, || Git::new(repository)?.history(repository, fixed))?;
            self.histories.insert(key.clone(), history);
        }
        Ok(&self.histories[&key])
    }

    fn is_released(&mut self, commit @ Commit { repository, hash, .. }: &Commit) -> Result<bool, PortError> {
        if !self.released.contains_key(repository) {
            let released = self.reach(repository, commit, || Git::new(repository)?.released(repository))?;
            self.released.insert(repository.clone(), released);
        }
        Ok(self.released[repository].contains(hash))
    }

    fn merging(&mut self, review: &Review, fixed: &str) -> Result<Vec<Commit>, PortError> {
        let repository = review.repository();
        let history = self.history(&repository, review, fixed)?;
        let merging = history.iter().filter(|(_, message)| review.is_merged_by(message));
        let found: Vec<_> =
            merging.flat_map(|(hash, _)| Commit::try_from(format!("{repository}/commit/{hash}"))).collect();
        if found.is_empty() {
            return Err(PortError::Unreleased { origin: review.to_string(), version: fixed.to_owned() });
        }
        Ok(found)
    }

    fn reach<T>(
        &mut self,
        repository: &str,
        link: &dyn ToString,
        read: impl FnOnce() -> Result<T, String>,
    ) -> Result<T, PortError> {
        self.unreachable.get(repository).cloned().map_or_else(read, Err).map_err(|said| {
            if said.contains("unable to access") {
                self.unreachable.insert(repository.to_owned(), said.clone());
            }
            PortError::NoCommit { commit: link.to_string(), said }
        })
    }
}

fn fetch(
    git: &Git,
    Commit { repository, hash, .. }: &Commit,
    has_all_tests: bool,
) -> Result<Fetched, String> {
    git.download_commit(repository, hash)?;
    let listed = git.text(&["diff-tree", "-r", "-z", "--no-renames", &format!("{hash}^"), hash])?;
    let (mut blobs, entries) = (BTreeMap::new(), listed.split('\0').collect::<Vec<_>>());
    // Each entry is `:MODE MODE OLD NEW STATUS`, and then a path.
    for [entry, path] in entries.as_chunks().0 {
        if is_code(path.as_ref()) || !is_aside(path.as_ref()) || has_all_tests && is_among_tests(path) {
            let blob = |at| entry.split(' ').nth(at).filter(|blob| blob.contains(|digit| digit != '0'));
            blobs.insert(*path, [2, 3].map(blob));
        }
    }
    if blobs.len() > FILES_MAX {
        return Err(format!("{TOO_LARGE} {FILES_MAX} files"));
    }
    git.download_files(repository, hash, &|blob| blobs.values().flatten().any(|own| *own == Some(blob)))?;
    let (mut changes, mut bytes) = (Changes::new(), 0);
    let mut read = |blob: &str| {
        bytes += git.text(&["cat-file", "-s", blob])?.trim().parse().unwrap_or(BYTES_MAX);
        if bytes > BYTES_MAX {
            return Err(format!("{TOO_LARGE} {} MiB of code", BYTES_MAX >> 20));
        }
        git.run(&["cat-file", "blob", blob]).map(Into::into)
    };
    for (path, sides) in blobs {
        let [old, new] = sides.map(|blob| blob.map(&mut read).transpose());
        changes.insert(path.into(), [old?, new?]);
    }
    let subject = git.text(&["log", "-1", "--no-show-signature", "--format=%s", hash])?;
    Ok(Fetched {
        test_directories: test_directories(git, (repository, hash), changes.keys()),
        subject,
        changes,
    })
}

/// The directories of Java tests that have these files. Without its directory, only a test that needs no helper compiles.
fn test_directories<'f>(
    git: &Git,
    (repository, hash): (&str, &str),
    files: impl Iterator<Item = &'f PathBuf>,
) -> Archives {
    let archive = |directory: &Path| {
        let (name, file) = (directory.to_str()?, git.path().join("tests.zip"));
        let tree = format!("{hash}:{name}");
        git.download_files(repository, &tree, &|_| true).ok()?;
        let [prefix, output] = [format!("--prefix={name}/"), format!("--output={}", file.display())];
        git.run(&["archive", "--format=zip", "-1", &prefix, &output, &tree]).ok()?;
        file.metadata().ok().filter(|file| file.len() <= BYTES_MAX)?;
        Some((directory.to_owned(), std::fs::read(file).ok()?.into()))
    };
    let all: BTreeSet<_> = files
        .filter_map(|file| java_tests(file))
        .flat_map(|own| [own.to_owned(), own.with_file_name("test")])
        .collect();
    all.iter().map(PathBuf::as_path).filter_map(archive).take(TEST_DIRECTORIES_MAX).collect()
}

/// The changes of these files of a component, which may lie in any directory of its repository.
pub(super) fn named(changes: &Changes, files: impl Iterator<Item = PathBuf>) -> Changes {
    let find = |file: PathBuf| {
        let matching = changes.iter().filter(|(path, _)| path.ends_with(&file));
        let (_, sides) = matching.min_by_key(|(path, _)| path.iter().count())?;
        Some((file, sides.clone()))
    };
    files.filter_map(find).collect()
}

/// The directory of a component in the repository.
fn root(changes: &Changes, trees: &[&Path]) -> Option<PathBuf> {
    changes.keys().filter(|path| !is_aside(path)).find_map(|path| root_of(path, trees)).map(Path::to_owned)
}

fn root_of<'p>(path: &'p Path, trees: &[&Path]) -> Option<&'p Path> {
    let has = |path: &Path| trees.iter().any(|tree| tree.join(path).is_file());
    path.ancestors().filter(|root| path.strip_prefix(root).is_ok_and(has)).last()
}

/// The changes by their paths in a component, of which `trees` are releases. All code of the commit must be in it.
pub(super) fn located(changes: Changes, trees: &[&Path]) -> Result<Changes, PortError> {
    let has = |path: &Path| trees.iter().any(|tree| tree.join(path).is_file());
    let (root, mut found) = (root(&changes, trees), Changes::new());
    for (path, sides) in changes {
        // The trees of a jar may have the Java files of its siblings.
        let is_java = path.extension().is_some_and(|end| end == "java") && !is_aside(&path);
        let mut roots = root.as_deref().into_iter().chain(root_of(&path, trees).filter(|_| is_java));
        let inner = roots.find_map(|root| path.strip_prefix(root).ok());
        let is_published = inner.is_some_and(has);
        if is_idle(&path, &sides) || is_aside(&path) && !(is_code(&path) && is_published) {
            continue;
        }
        // Requirements are not ported, and a missing file may belong to a nested module.
        let is_own = |inner: &&Path| {
            is_inner_path(&inner.to_string_lossy())
                && !inner.ends_with("go.mod")
                && !found.contains_key(*inner)
                && (is_published || sides[0].is_none())
        };
        let inner =
            inner.filter(is_own).ok_or_else(|| PortError::Outside { file: path.display().to_string() })?;
        found.insert(inner.to_owned(), sides);
    }
    Ok(found)
}

fn is_idle(path: &Path, sides: &[Content; 2]) -> bool {
    let texts = sides.each_ref().map(|side| side.as_deref().unwrap_or_default());
    if path.ends_with("pom.xml") {
        return matches!(texts.map(requirements), [Some(old), Some(new)] if old == new);
    }
    is_test(path) || !is_code(path) && is_stamp_or_document(&path.to_string_lossy(), texts)
}

/// The values in a POM, apart from its plugins and the libraries of its tests. The release's classes show what those do to a jar.
fn requirements(pom: &[u8]) -> Option<Vec<String>> {
    let is_for_tests = |node: Node<'_, '_>| {
        node.children()
            .any(|own| own.has_tag_name("scope") && own.text().is_some_and(|text| text.trim() == "test"))
    };
    let is_aside = |node: Node<'_, '_>| {
        node.has_tag_name("build") || node.has_tag_name("reporting") || is_for_tests(node)
    };
    let text = String::from_utf8_lossy(pom);
    let document = Document::parse(&text).ok()?;
    let values = document.descendants().filter(|node| node.is_text() && !node.ancestors().any(is_aside));
    let value = |node: Node<'_, '_>| {
        let text = node.text().map(str::trim).filter(|text| !text.is_empty())?;
        Some(format!("{}={text}", node.parent()?.tag_name().name()))
    };
    Some(values.filter_map(value).collect())
}

pub(super) fn is_test(path: &Path) -> bool {
    path.to_string_lossy().ends_with("_test.go")
}

fn is_code(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "go" || end == "java")
}

fn is_aside(path: &Path) -> bool {
    is_test(path)
        || java_tests(path).is_some()
        || path.extension().is_some_and(|end| end == "md" || end == "adoc")
        || path.iter().any(|name| ASIDE.iter().any(|aside| name == *aside))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_with_code_of_another_component_is_no_whole_fix() {
        let tree = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(tree.path().join("org/doc")).unwrap();
        for file in ["org/Gate.java", "org/doc/Page.java", "go.mod"] {
            std::fs::write(tree.path().join(file), "").unwrap();
        }
        let with = |other: &str| {
            let sides = [b"a", b"b"].map(|text| Some(text[..].into()));
            let changes = ["core/main/org/Gate.java", other].map(|path| (path.into(), sides.clone()));
            located(changes.into(), &[tree.path()]).map(|found| found.len()).ok()
        };
        assert_eq!(["core/test/org/GateTest.java", "NEWS.md", "CHANGES.txt"].map(with), [Some(1); 3]);
        assert_eq!(with("core/main/org/doc/Page.java"), Some(2));
        assert_eq!(["web/main/org/Web.java", "core/pom.xml", "core/main/go.mod"].map(with), [None; 3]);
    }

    #[test]
    fn a_pom_is_a_part_of_a_fix_only_by_what_it_requires() {
        let is_idle_with = |added: &str| {
            let pom = |more| format!("<project xmlns='urn:pom'><version>1</version>{more}</project>");
            is_idle("core/pom.xml".as_ref(), &[pom(""), pom(added)].map(|text| Some(text.as_bytes().into())))
        };
        let library = |scope| {
            format!("<dependencies><dependency><artifactId>a</artifactId>{scope}</dependency></dependencies>")
        };
        assert!(is_idle_with("<!-- A note. --><build><plugins><plugin>checker</plugin></plugins></build>"));
        assert!(is_idle_with(&library("<scope>test</scope>")));
        assert!(
            !is_idle_with(&library("")) && !is_idle_with("<properties><a.version>2</a.version></properties>")
        );
        assert!(!is_idle_with("<broken"));
    }
}
