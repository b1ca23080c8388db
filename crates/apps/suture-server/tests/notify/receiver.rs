//! A real receiver of webhooks or mail. The tests of other crates include this file too.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

pub(crate) const SECRET: &str = "whsec_b25seSBmb3IgdGhlIHRlc3RzIG9mIFN1dHVyZQ==";

/// It ends when this is dropped.
pub(crate) struct Receiver {
    /// The keys of a `[[notify]]` that sends to it.
    pub(crate) settings: String,
    process: Child,
    directory: TempDir,
}

impl Receiver {
    /// `protocol` is `http`, `https`, or the `security` of mail. TLS needs the files `cert.pem` and `key.pem`.
    pub(crate) fn start(protocol: &str, files: &[(&str, &str)]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in [("secret", SECRET)].iter().chain(files) {
            fs::write(directory.path().join(name), text).unwrap();
        }
        let mut python = Command::new("/usr/bin/python3");
        python.args(["-c", include_str!("receiver.py"), protocol]).current_dir(&directory);
        let mut process = python.stdout(Stdio::piped()).spawn().unwrap();
        let port = BufReader::new(process.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let settings = if protocol.starts_with("http") {
            let root = directory.path().display();
            format!(
                "kind = 'webhook'\nurl = '{protocol}://127.0.0.1:{port}/hidden'\nsecret_file = '{root}/secret'\n"
            )
        } else {
            format!(
                "kind = 'smtp'\nhost = '127.0.0.1'\nport = {port}\nsecurity = '{protocol}'\n\
                 from = 'Suture <suture@example.org>'\nto = ['ann@example.org', 'bob@example.org']\n"
            )
        };
        Self { settings, process, directory }
    }

    /// Writes a file, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> String {
        let path = self.directory.path().join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Answers with this status code from now on. Only 204 (HTTP) and 250 (SMTP) accept a message.
    pub(crate) fn answer(&self, status: u16) {
        self.write("status", &status.to_string());
    }

    pub(crate) fn received(&self) -> Vec<Value> {
        self.messages("received")
    }

    pub(crate) fn refused(&self) -> Vec<Value> {
        self.messages("refused")
    }

    fn messages(&self, file: &str) -> Vec<Value> {
        let text = fs::read_to_string(self.directory.path().join(file)).unwrap_or_default();
        text.lines().map_while(|line| serde_json::from_str(line).ok()).collect()
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
