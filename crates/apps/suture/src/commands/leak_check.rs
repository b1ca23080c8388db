//! `suture leak-check`: collects secret terms, and searches files for them.

use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_advisory::leak::{Closed, Finding, Findings, Secrets, Watch};
use suture_bundle::Digest;
use suture_host::Failure;
use suture_host::audit::act::{Act, content};
use suture_host::cases::secrets;
use suture_host::files;
use suture_text::page::{Look, Page, Tone};

use crate::args::leak_check::LeakCheckArgs;
use crate::console::Console;
use crate::exit::Exit;

/// Longest file that is searched, in bytes.
const FILE_BYTES_MAX: u64 = 32 << 20;
/// The most files in one run.
const FILES_MAX: usize = 100_000;
/// Longest fix, in bytes.
const FIX_BYTES_MAX: u64 = 16 << 20;

#[derive(Serialize)]
struct Document<'a> {
    schema: u32,
    /// How many terms were looked for.
    terms: usize,
    /// How many files were searched.
    files: usize,
    /// How many findings there are; the list ends at a limit.
    count: usize,
    findings: &'a [Finding],
    /// The files that could not be searched.
    closed: &'a [Closed],
}

pub(super) fn run(args: &LeakCheckArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let watch = Watch::new(&secrets(args)?).map_err(|why| {
        Failure::usage("there are too many search terms").why(&why).help("check in several runs")
    })?;
    if watch.is_empty() {
        return Err(Failure::usage("there are no search terms").help("give --case, --delta, --fix or --term"));
    }
    let mut gathered = Gathered::default();
    for named in &args.files {
        gathered.collect(named, named)?;
    }
    let mut found = Findings::default();
    let mut digests = Vec::new();
    for file in &gathered.files {
        let bytes = files::read_bytes_up_to(file, "the file", FILE_BYTES_MAX)?;
        digests.push(format!("{}\n", Digest::of(&bytes)));
        watch.look(&file.to_string_lossy(), &bytes, &mut found);
    }
    for (link, target) in &gathered.links {
        watch.look(&link.to_string_lossy(), target.as_os_str().as_encoded_bytes(), &mut found);
    }
    for (file, kind) in &gathered.closed {
        found.close(Closed { file: file.to_string_lossy().into_owned(), member: None, kind });
    }
    if gathered.files.is_empty() && found.count == 0 && found.closed.is_empty() {
        return Err(Failure::usage("there are no files to search")
            .why(&format!("the directories have no files, and {} links", gathered.links.len()))
            .help("name files, or a directory that has some"));
    }
    let files = &gathered.files;
    act.on(content("files", digests.concat().as_bytes()));
    act.count("files", files.len());
    act.count("findings", found.count);
    if found.count > 0 {
        act.ends("leaks");
    } else if !found.closed.is_empty() {
        act.ends("closed");
    }
    let document = Document {
        schema: 1,
        terms: watch.len(),
        files: files.len(),
        count: found.count,
        findings: &found.findings,
        closed: &found.closed,
    };
    console.answer(&document, |look| page(&document, look))?;
    Ok(if found.count == 0 && found.closed.is_empty() { Exit::Done } else { Exit::PolicyRefused })
}

/// Collects the search terms.
fn secrets(args: &LeakCheckArgs) -> Result<Secrets, Failure> {
    let texts = |lines: &[suture_case::values::Line]| lines.iter().map(ToString::to_string).collect();
    let mut secrets = Secrets { more: texts(&args.term), known: texts(&args.known), ..Secrets::default() };
    for named in &args.case {
        secrets::of_case(named, &args.cases, &mut secrets)?;
    }
    for path in &args.delta {
        let (delta, _, _) = files::read_delta(path)?;
        secrets::of_delta(&delta, &mut secrets);
    }
    for path in &args.fix {
        secrets.fixes.push(files::read_text_up_to(path, "the fix", FIX_BYTES_MAX)?);
    }
    Ok(secrets)
}

/// The paths to search.
#[derive(Default)]
struct Gathered {
    files: Vec<PathBuf>,
    /// Symbolic links with their target paths, which are searched as text. A target's content is
    /// searched under its own path.
    links: Vec<(PathBuf, PathBuf)>,
    /// Paths that can't be read as files, with the reason.
    closed: Vec<(PathBuf, &'static str)>,
}

impl Gathered {
    /// Adds a file, or all files under a directory in name order. Links in directories are not
    /// followed. A link that leads outside `top` is reported as unsearchable.
    fn collect(&mut self, named: &Path, top: &Path) -> Result<(), Failure> {
        let unreadable = |error: &std::io::Error| {
            Failure::usage(format!("`{}` can't be looked through", named.display())).why(error)
        };
        if self.files.len() + self.links.len() >= FILES_MAX {
            return Err(Failure::usage(format!("more than {FILES_MAX} files")).help("check in several runs"));
        }
        if !named.is_dir() {
            self.files.push(named.to_owned());
            return Ok(());
        }
        let entries = std::fs::read_dir(named).map_err(|error| unreadable(&error))?;
        let entries = entries.collect::<Result<Vec<_>, _>>().map_err(|error| unreadable(&error))?;
        let mut paths: Vec<PathBuf> = entries.iter().map(std::fs::DirEntry::path).collect();
        paths.sort_unstable();
        for path in paths {
            let kind = path.symlink_metadata().map_err(|error| unreadable(&error))?.file_type();
            if kind.is_symlink() {
                self.link(path, top)?;
            } else if kind.is_dir() || kind.is_file() {
                self.collect(&path, top)?;
            } else {
                self.closed.push((path, "no file"));
            }
        }
        Ok(())
    }

    fn link(&mut self, path: PathBuf, top: &Path) -> Result<(), Failure> {
        let unreadable =
            |error| Failure::usage(format!("the link `{}` can't be read", path.display())).why(&error);
        let target = std::fs::read_link(&path).map_err(unreadable)?;
        // A dangling link has no content to miss.
        let leads_out = path
            .canonicalize()
            .is_ok_and(|target| top.canonicalize().is_ok_and(|top| !target.starts_with(top)));
        if leads_out {
            self.closed.push((path.clone(), "a link to something else, which is not followed"));
        }
        self.links.push((path, target));
        Ok(())
    }
}

fn page(document: &Document<'_>, look: &Look) -> String {
    let mut page = Page::new(*look);
    let count = |number: usize, one: &str, many: &str| match number {
        1 => format!("1 {one}"),
        number => format!("{number} {many}"),
    };
    let looked = format!(
        "{} looked through for {}",
        count(document.files, "file", "files"),
        count(document.terms, "term", "terms")
    );
    if document.count == 0 && document.closed.is_empty() {
        page.heading("nothing found");
    } else if document.count == 0 {
        page.heading("nothing found in the searchable content");
    } else {
        page.heading(&count(document.count, "finding", "findings"));
    }
    page.prose(2, "", Tone::Plain, &looked);
    for finding in document.findings {
        let place = match finding.line {
            0 => format!("{} (its name)", finding.file),
            line => format!("{}:{line}", finding.file),
        };
        let encoded = if finding.encoded { ", encoded" } else { "" };
        page.prose(
            2,
            "-",
            Tone::Warn,
            &format!("{place}: `{}` {}{encoded}", finding.term, finding.why.words()),
        );
        if finding.line > 0 {
            page.prose(4, "|", Tone::Faint, &finding.excerpt);
        }
    }
    if document.count > document.findings.len() {
        page.prose(2, "-", Tone::Plain, "and more of the same");
    }
    for closed in document.closed {
        let words = format!("{}: {}; unpack it, or look through it yourself", closed.location(), closed.kind);
        page.prose(2, "?", Tone::Warn, &words);
    }
    page.finish()
}
