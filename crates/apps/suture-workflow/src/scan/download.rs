//! Keeps a copy of OSV's archive for each ecosystem, of CISA's catalog, and of the list of Debian's tracker.
//!
//! A request names the ecosystem, and never a package.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use reqwest::StatusCode;
use reqwest::blocking::Client;
use reqwest::header::{ETAG, IF_NONE_MATCH};
use suture_trust::Digest;

use super::{commits, exploited, folder};
use crate::Progress;
use crate::machine::write;

/// Where OSV publishes its archives.
pub(super) const OSV: &str = "https://osv-vulnerabilities.storage.googleapis.com";
const REFRESH_AFTER: Duration = Duration::from_hours(1);
const ARCHIVE_BYTES_MAX: u64 = 4 << 30;

/// The copy of one file. Its modification time says when the server last confirmed it.
pub(super) struct Download {
    title: String,
    url: String,
    pub(super) file: PathBuf,
    /// Says why a file isn't what was asked for.
    check: fn(File) -> Result<(), String>,
}

impl Download {
    pub(super) fn archive(server: &str, ecosystem: &str, cache: &Path) -> Self {
        let url = format!("{}/{ecosystem}/all.zip", server.trim_end_matches('/'));
        let name = format!("advisories/{ecosystem}-{:.12}.zip", Digest::of(url.as_bytes()).to_string());
        let check = |file| folder::unzip(file, None, &mut |_, _, _| {});
        Self { title: format!("the advisories for {ecosystem}"), url, file: cache.join(name), check }
    }

    /// A mirror of OSV's archives may have the catalog beside them.
    pub(super) fn catalog(server: &str, cache: &Path) -> Self {
        let server = if server == OSV { exploited::CISA } else { server.trim_end_matches('/') };
        let url = format!("{server}/{}", exploited::FILE);
        let name = format!("advisories/exploited-{:.12}.json", Digest::of(url.as_bytes()).to_string());
        let check = |file| exploited::read(file).map(drop);
        Self {
            title: "the catalog of exploited vulnerabilities".to_owned(),
            url,
            file: cache.join(name),
            check,
        }
    }

    /// The same holds for the list of Debian's tracker.
    pub(super) fn tracker(server: &str, cache: &Path) -> Self {
        let server = if server == OSV { commits::DEBIAN } else { server.trim_end_matches('/') };
        let url = format!("{server}/{}", commits::FILE);
        let name = format!("advisories/tracker-{:.12}.txt", Digest::of(url.as_bytes()).to_string());
        let check = |file| commits::read(file).map(drop);
        Self { title: "the list of Debian's security tracker".to_owned(), url, file: cache.join(name), check }
    }

    /// Returns whether it has asked the server. A failure leaves the earlier copy as it is.
    pub(super) fn refresh(&self, progress: &dyn Progress) -> Result<bool, String> {
        let confirmed = self.file.metadata().and_then(|file| file.modified());
        if confirmed.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < REFRESH_AFTER)) {
            return Ok(false);
        }
        progress.step(&format!("fetching {}", self.title));
        // The innermost cause is the most precise, and lacks the URL with its password.
        self.fetch().map(|()| true).map_err(|error| cause(&*error))
    }

    fn fetch(&self) -> Result<(), Box<dyn Error>> {
        let mut client = Client::builder().connect_timeout(Duration::from_secs(5)).user_agent("suture");
        if self.url.starts_with("http:") {
            // The machine may have no certificates.
            client = client.tls_certs_only([]);
        } else {
            // This holds for redirects too.
            client = client.https_only(true);
        }
        if reqwest::Url::parse(&self.url)?
            .host_str()
            .is_some_and(|host| ["localhost", "127.0.0.1", "[::1]"].contains(&host))
        {
            client = client.no_proxy();
        }
        let (mut request, tag_file) = (client.build()?.get(&self.url), self.file.with_extension("etag"));
        if let Some(tag) = fs::read(&tag_file).ok().filter(|tag| !tag.is_empty() && self.file.exists()) {
            request = request.header(IF_NONE_MATCH, tag);
        }
        let response = request.send().map_err(reqwest::Error::without_url)?;
        match response.status() {
            StatusCode::NOT_MODIFIED => return Ok(File::open(&self.file)?.set_modified(SystemTime::now())?),
            StatusCode::OK => {}
            status => return Err(format!("the server answers {status}").into()),
        }
        let tag = response.headers().get(ETAG).map_or_default(|tag| tag.as_bytes().to_vec());
        write(&tag_file, 0o644, "")?;
        suture_os::files::replace(&self.file, |file| {
            io::copy(&mut response.take(ARCHIVE_BYTES_MAX), file)?;
            file.rewind()?;
            (self.check)(file.try_clone()?).map_err(io::Error::other)
        })?;
        Ok(write(&tag_file, 0o644, tag)?)
    }
}

fn cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}
