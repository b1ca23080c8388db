//! The certificates that PostgreSQL's manual makes with `openssl`, against a real database.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use suture_server::database::Store;
use tempfile::TempDir;

use crate::assert_refused;
use crate::cluster::{Cluster, PASSWORD};

/// `root` signs `middle`. `signed NAME ISSUER SUBJECT [EXTENSIONS]` makes version 1 without extensions.
const PRELUDE: &str = r#"
umask 022; chmod 755 .
key='-nodes -text -newkey ec -pkeyopt ec_paramgen_curve:P-256'
own() { openssl req -new -x509 -days 2 $key -out $1.crt -keyout $1.key -subj "/CN=$2" $3; }
signed() {
  openssl req -new $key -out $1.csr -keyout $1.key -subj "/CN=$3"
  printf "$4" > extensions
  openssl x509 -req -in $1.csr -text -days ${DAYS:-2} -CA $2.crt -CAkey $2.key -CAcreateserial ${4:+-extfile extensions} -out $1.crt
}
"#;

struct Site {
    cluster: Cluster,
    files: TempDir,
}

impl Site {
    fn start(method: &str) -> Self {
        let site = Self { cluster: Cluster::start(), files: tempfile::tempdir().unwrap() };
        site.cluster.sql("alter system set ssl = on");
        let rules = format!("hostssl all certified all {method}\nhost all suture all scram-sha-256\n");
        site.cluster.write("data/pg_hba.conf", &rules);
        site.make("own root root; own other root; signed middle root middle basicConstraints=CA:TRUE");
        site
    }

    fn make(&self, script: &str) {
        let mut shell = Command::new("sh");
        let output =
            shell.args(["-ec", &format!("{PRELUDE}{script}")]).current_dir(&self.files).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    }

    fn file(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    /// Restarts the database with the certificate `db` that the script makes.
    fn serve(&mut self, script: &str) {
        self.make(script);
        for end in ["crt", "key"] {
            let text = fs::read_to_string(self.file(&format!("db.{end}"))).unwrap();
            self.cluster.write(&format!("data/server.{end}"), &text);
        }
        self.cluster.restart();
    }

    fn url(&self, host: &str, mode: &str, root: &str) -> String {
        let (address, root) = (self.cluster.address, self.file(&format!("{root}.crt")));
        format!(
            "postgresql://suture:{PASSWORD}@{host}:{}/postgres?hostaddr={}&sslmode={mode}&sslrootcert={}",
            address.port(),
            address.ip(),
            root.display()
        )
    }

    /// Suture and `psql` both connect, or both don't.
    fn expect(&self, url: &str, refusal: Option<&str>) {
        let psql = self.cluster.psql().args(["--dbname", url, "--command", "select"]).output().unwrap();
        assert_eq!(
            psql.status.success(),
            refusal.is_none(),
            "{url}: {}",
            String::from_utf8_lossy(&psql.stderr)
        );
        match refusal {
            Some(why) => assert_refused(url, why),
            None => drop(Store::open(url).unwrap_or_else(|error| panic!("{url}: {error}"))),
        }
    }
}

#[test]
fn the_certificates_of_the_manual_count_as_they_do_for_psql() {
    let mut site = Site::start("reject");
    for (script, root) in [
        ("own db db.example", "db"),
        ("key='-nodes -text'; signed db root db.example", "root"),
        ("signed db middle '*.example'; cat middle.crt >> db.crt", "root"),
        ("signed db root db.example basicConstraints=CA:FALSE", "root"),
        ("signed db root wrong.test subjectAltName=DNS:db.example", "root"),
    ] {
        site.serve(script);
        site.expect(&site.url("db.example", "verify-full", root), None);
        site.expect(&site.url("wrong.test", "verify-ca", root), None);
        site.expect(&site.url("wrong.test", "verify-full", root), Some("invalid peer certificate"));
        site.expect(&site.url("db.example", "verify-ca", "other"), Some("invalid peer certificate"));
    }
    site.cluster.sql("alter system set ssl_max_protocol_version = 'TLSv1.2'");
    site.serve("signed db root db.example");
    site.expect(&site.url("db.example", "verify-full", "root"), None);
}

#[test]
fn a_certificate_needs_authorities_that_may_issue_it() {
    let mut site = Site::start("reject");
    let limited = "'basicConstraints=CA:TRUE\\nnameConstraints=permitted;DNS:.test'";
    let under = "signed db issuer db.example; cat issuer.crt >> db.crt";
    for script in [
        "DAYS=-1 signed db root db.example".to_owned(),
        format!("signed issuer root host; {under}"),
        format!("signed issuer root host basicConstraints=CA:FALSE; {under}"),
        format!("DAYS=-1 signed issuer root old basicConstraints=CA:TRUE; {under}"),
        format!("signed issuer root limited {limited}; {under}"),
        format!(
            "signed issuer root limited {limited}; {}",
            under.replace(';', " basicConstraints=CA:FALSE;")
        ),
    ] {
        site.serve(&script);
        site.expect(&site.url("db.example", "verify-full", "root"), Some("invalid peer certificate"));
    }
}

#[test]
fn the_server_logs_in_with_a_certificate() {
    let mut site = Site::start("cert");
    site.cluster.sql("create user certified superuser");
    site.cluster.sql("alter system set ssl_ca_file = 'root.crt'");
    site.cluster.write("data/root.crt", &fs::read_to_string(site.file("root.crt")).unwrap());
    site.serve("signed db root db.example; signed me root certified");
    let url = site.url("db.example", "verify-full", "root").replace(&format!("suture:{PASSWORD}@"), "");
    let url = format!("{url}&user=certified&target_session_attrs=primary");
    let with = |key: &str| {
        // `psql` takes only a key of its own user.
        let key = site.cluster.write(key, &fs::read_to_string(site.file(key)).unwrap());
        format!("{url}&sslcert={}&sslkey={}", site.file("me.crt").display(), key.display())
    };
    site.expect(&with("me.key"), None);
    site.expect(&url, Some("certificate"));
    site.expect(&with("db.key"), Some("not the key of"));
    site.expect(&with("me.crt"), Some("no readable key"));
}
