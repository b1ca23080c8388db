//! Scans of invented services against real folders, archives and a mirror.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::{Value, json};
use suture_fleet_api::scan::ScanVerdict;
use suture_fleet_api::software::{Acceptance, Ecosystem, Linked};

use super::*;
use crate::patches::AdvisoryOrigin;

const ID: &str = "CVE-2099-0001";
const MODULE: &str = "example.org/frames";
const DAY: Duration = Duration::from_hours(24);

struct Silent;

impl Progress for Silent {
    fn step(&self, _: &str) {}
    fn note(&self, _: &str) {}
}

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Open,
    Unchecked,
    Clean,
}

fn advisory(module: &str) -> Value {
    json!({ "id": ID, "modified": Timestamp::now(), "summary": "Frames overflow", "affected": [{
        "package": { "ecosystem": "Go", "name": module },
        "ranges": [{ "type": "SEMVER", "events": [{ "introduced": "1.0.0" }, { "fixed": "1.2.0" }] }],
        "ecosystem_specific": { "imports": [{ "path": module, "symbols": ["Reader.Next"], "goos": ["linux"] }] },
    }]})
}

fn service() -> Service {
    let module = Component {
        ecosystem: Ecosystem::Go,
        name: MODULE.into(),
        version: "v1.1.0".into(),
        source: String::new(),
    };
    let file = LoadedFile {
        path: "/opt/server".into(),
        build: "b1".into(),
        components: vec![module],
        linked: Some(Linked::new("linux", "amd64", &[(MODULE, "Reader.Next")])),
        ..LoadedFile::default()
    };
    Service { name: "server".into(), files: vec![file], ..Service::default() }
}

fn zip(advisories: &[Value]) -> Vec<u8> {
    let mut archive = rawzip::ZipArchiveWriter::new(Vec::new());
    for (number, advisory) in advisories.iter().enumerate() {
        let (mut entry, config) = archive.new_file(format!("{number}.json").as_str()).start().unwrap();
        let mut writer = config.wrap(&mut entry);
        writer.write_all(advisory.to_string().as_bytes()).unwrap();
        let (_, descriptor) = writer.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap()
}

fn answer(service: &Service, sources: &Sources) -> Answer {
    let scan = Scanner::default().scan(&[service], sources, Data::Refreshed, &Silent).scan;
    let assessment = scan.assess(service, &|_, _| false, Timestamp::now());
    if assessment.verdicts.values().any(|judged| judged.verdict == ScanVerdict::Open) {
        Answer::Open
    } else if assessment.is_clean() {
        Answer::Clean
    } else {
        Answer::Unchecked
    }
}

fn in_folder(service: &Service, folder: &Path) -> Answer {
    answer(service, &Sources { advisories: AdvisoryOrigin::Folder(folder.to_owned()), ..Sources::default() })
}

/// A fresh advisory for another module lies beside the file, so the ecosystem counts as covered.
fn with_file(service: &Service, name: &str, content: impl AsRef<[u8]>) -> Answer {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("other.json"), advisory("example.org/other").to_string()).unwrap();
    fs::write(folder.path().join(name), content).unwrap();
    in_folder(service, folder.path())
}

fn unused_file_beside(file: &Path) -> PathBuf {
    let (unused, long_ago) = (file.with_file_name("unused"), SystemTime::now() - 100 * DAY);
    File::create(&unused)
        .unwrap()
        .set_times(fs::FileTimes::new().set_modified(long_ago).set_accessed(long_ago))
        .unwrap();
    unused
}

fn age(file: &Path, by: Duration) {
    File::open(file).unwrap().set_modified(SystemTime::now() - by).unwrap();
}

/// The document with each of its values in turn removed, emptied, or of another type.
fn damaged(value: &Value) -> Vec<Value> {
    let mut all = vec![Value::Null, json!(""), json!(7), json!([]), json!({})];
    for (key, inner) in value.as_object().into_iter().flatten() {
        let mut copy = value.clone();
        for replacement in damaged(inner) {
            copy[key] = replacement;
            all.push(copy.clone());
        }
        copy.as_object_mut().unwrap().remove(key);
        all.push(copy);
    }
    for (index, inner) in value.as_array().into_iter().flatten().enumerate() {
        let mut copy = value.clone();
        for replacement in damaged(inner) {
            copy[index] = replacement;
            all.push(copy.clone());
        }
        copy.as_array_mut().unwrap().remove(index);
        all.push(copy);
    }
    all
}

#[test]
fn no_damaged_field_of_an_advisory_or_an_inventory_makes_a_scan_clean() {
    let whole = advisory(MODULE);
    assert_eq!(with_file(&service(), "a.json", whole.to_string()), Answer::Open);
    assert_eq!(with_file(&service(), "README.md", "notes"), Answer::Clean);
    for advisory in damaged(&whole) {
        assert_ne!(with_file(&service(), "a.json", advisory.to_string()), Answer::Clean, "{advisory}");
    }
    for service in damaged(&json!(service())).into_iter().flat_map(serde_json::from_value::<Service>) {
        assert_ne!(with_file(&service, "a.json", whole.to_string()), Answer::Clean, "{service:?}");
    }
}

proptest! {
    #[test]
    fn no_damaged_byte_of_an_archive_makes_a_scan_clean(at: Index, flipped in 1..=u8::MAX, is_cut: bool) {
        let mut advisories = [advisory("example.org/third"), advisory(MODULE)];
        for advisory in &mut advisories {
            advisory["modified"] = json!(Timestamp::now().strftime("%FT00:00:00Z").to_string());
        }
        let mut archive = zip(&advisories);
        let at = at.index(archive.len());
        archive[at] ^= flipped;
        if is_cut {
            archive.truncate(at);
        }
        prop_assert_ne!(with_file(&service(), "all.zip", archive), Answer::Clean);
    }
}

#[test]
fn an_advisory_counts_however_it_was_saved() {
    let text =
        format!("\u{feff}{:#}", advisory(MODULE)).replace('\n', "\r\n").replace("\"Go\"", "\"golang\"");
    let wide: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(with_file(&service(), "A.JSON", &text), Answer::Open);
    assert_eq!(with_file(&service(), "a.json.txt", &text), Answer::Open);
    assert_eq!(with_file(&service(), "no-ending", wide), Answer::Open);
    assert_eq!(with_file(&service(), "a.yaml", "id: GO-1"), Answer::Unchecked);
}

#[test]
fn missing_and_stale_advisories_are_not_a_check() {
    let folder = tempfile::tempdir().unwrap();
    let (file, other) = (folder.path().join("all.zip"), advisory("example.org/other"));
    let scan = || in_folder(&service(), folder.path());
    assert_eq!(scan(), Answer::Unchecked);
    let mut shared = other.clone();
    shared["affected"]
        .as_array_mut()
        .unwrap()
        .push(json!({ "package": { "ecosystem": "Maven", "name": "a:b" } }));
    let mut old = other.clone();
    old["modified"] = json!(Timestamp::now() - 90 * DAY);
    for (advisory, wanted) in
        [(shared, Answer::Unchecked), (old, Answer::Unchecked), (other.clone(), Answer::Clean)]
    {
        fs::write(&file, zip(&[advisory.clone(), advisory])).unwrap();
        assert_eq!(scan(), wanted);
    }
    age(&file, 8 * DAY);
    fs::write(folder.path().join("new.json"), other.to_string()).unwrap();
    assert_eq!(scan(), Answer::Unchecked);
}

#[test]
fn an_index_changes_no_result_and_counts_only_while_it_and_its_archive_are_unchanged() {
    let [folder, cache] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (file, advisories) = (folder.path().join("all.zip"), AdvisoryOrigin::Folder(folder.path().into()));
    let sources = Sources { advisories, cache: cache.path().into(), ..Sources::default() };
    let scan = || Scanner::default().scan(&[&service()], &sources, Data::Cached, &Silent).scan;
    let [one, other] = [MODULE, "example.org/others"].map(advisory);
    fs::write(&file, zip(&[other.clone(), one.clone()])).unwrap();
    let (whole, directory) = (scan(), cache.path().join("indexes"));
    // An archive gets its index when its timestamp has settled.
    let settled = Timestamp::now() + Duration::from_mins(1);
    while !directory.exists() {
        assert!(scan() == whole && Timestamp::now() < settled);
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!((scan(), whole.sources[0].count, whole.vulnerabilities.len()), (whole.clone(), 2, 1));
    let index = directory.read_dir().unwrap().next().unwrap().unwrap().path();
    let text = fs::read_to_string(&index).unwrap();
    fs::write(&index, text.replace("[2]", "[1]")).unwrap();
    let of_other_archive = unused_file_beside(&index);
    assert_eq!((scan(), fs::read_to_string(&index).unwrap()), (whole, text));
    assert!(!of_other_archive.exists());
    fs::write(&file, zip(&[one, other])).unwrap();
    assert_eq!(answer(&service(), &sources), Answer::Open);
}

#[test]
fn a_crate_that_no_advisory_can_decide_is_not_checked() {
    let mut named = advisory("server-core");
    named["affected"][0]["package"]["ecosystem"] = json!("crates.io");
    let mut standard = named.clone();
    standard["affected"][0]["package"]["name"] = json!("std");
    standard["affected"][0]["ranges"][0]["events"] = json!([{ "introduced": "1.90.0" }]);
    for (name, version, wanted) in [
        ("server_core", "unrecorded", Answer::Unchecked),
        ("private", "unrecorded", Answer::Clean),
        ("std", "1.58.0", Answer::Unchecked),
        ("std", "1.58.1", Answer::Clean),
        ("std", "1.90.0", Answer::Open),
    ] {
        let mut service = service();
        let (name, version) = (name.into(), version.into());
        let component = Component { ecosystem: Ecosystem::Cargo, name, version, source: String::new() };
        (service.files[0].components, service.files[0].linked) = (vec![component], None);
        assert_eq!(
            with_file(&service, "all.zip", zip(&[named.clone(), standard.clone()])),
            wanted,
            "{service:?}"
        );
    }
}

#[test]
fn an_acceptance_expires() {
    for (until, wanted) in [(Timestamp::now() + DAY, Answer::Clean), (Timestamp::now() - DAY, Answer::Open)] {
        let accepted =
            vec![Acceptance { subject: ID.to_lowercase(), reason: "the port is closed".into(), until }];
        assert_eq!(
            with_file(&Service { accepted, ..service() }, "a.json", advisory(MODULE).to_string()),
            wanted
        );
    }
}

#[test]
fn a_mirror_is_cached_refreshed_and_told_nothing() {
    let (listener, cache) = (TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let url = format!("http://{}/osv/", listener.local_addr().unwrap());
    let responses = [
        (200, zip(&[advisory("example.org/other")])),
        (404, Vec::new()),
        (304, Vec::new()),
        (200, b"<html>Log in</html>".to_vec()),
        (200, b"<html>Log in</html>".to_vec()),
        (503, Vec::new()),
        (200, zip(&[advisory(MODULE)])),
        (200, json!({ "vulnerabilities": [{ "cveID": ID }] }).to_string().into_bytes()),
    ];
    let server = std::thread::spawn(move || {
        responses.map(|(status, body)| {
            let (mut client, _) = listener.accept().unwrap();
            let lines = BufReader::new(&client).lines().map(Result::unwrap);
            let request: String = lines.take_while(|line| !line.is_empty()).collect();
            write!(client, "HTTP/1.1 {status} X\r\nETag: \"1\"\r\nContent-Length: {}\r\n\r\n", body.len())
                .unwrap();
            client.write_all(&body).unwrap();
            request
        })
    });
    let copy = download::Download::archive(&url, "Go", cache.path()).file;
    let sources =
        Sources { advisories: AdvisoryOrigin::Mirror(url), cache: cache.path().into(), ..Sources::default() };
    assert_eq!(answer(&service(), &sources), Answer::Clean);
    for (days, wanted, has_answered) in [
        (0, Answer::Clean, false),
        (8, Answer::Clean, true),
        (1, Answer::Clean, false),
        (8, Answer::Unchecked, false),
        (1, Answer::Open, true),
    ] {
        age(&copy, days * DAY);
        let of_other_mirror = unused_file_beside(&copy);
        assert_eq!((answer(&service(), &sources), !of_other_mirror.exists()), (wanted, has_answered));
    }
    let requests = server.join().unwrap();
    let paths = requests.each_ref().map(|request| request.split(' ').nth(1).unwrap());
    let [archive, catalog] = ["/osv/Go/all.zip", "/osv/known_exploited_vulnerabilities.json"];
    assert_eq!(paths, [archive, catalog, archive, catalog, archive, archive, archive, catalog]);
    assert!(requests.iter().all(|request| !request.contains("frames")));
    assert!(requests[2].contains("if-none-match: \"1\""));
    let scan = Scanner::default().scan(&[&service()], &sources, Data::Cached, &Silent).scan;
    assert!(scan.vulnerabilities[ID].known_exploited);
}

#[test]
fn a_missing_severity_comes_from_an_advisory_about_another_package() {
    let mut alias = advisory("example.org/other");
    (alias["id"], alias["aliases"]) = (json!("GHSA-2222-2222-2222"), json!([ID]));
    alias["summary"] = json!("Another title");
    alias["severity"] =
        json!([{ "type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:N/A:H" }]);
    for (name, content) in [("a.json", alias.to_string().into_bytes()), ("z.zip", zip(&[alias]))] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("go.json"), advisory(MODULE).to_string()).unwrap();
        fs::write(folder.path().join(name), content).unwrap();
        let sources =
            Sources { advisories: AdvisoryOrigin::Folder(folder.path().into()), ..Sources::default() };
        let found =
            &Scanner::default().scan(&[&service()], &sources, Data::Cached, &Silent).scan.vulnerabilities[ID];
        assert_eq!([&found.severity, &found.title], ["high", "Frames overflow"]);
    }
}

#[test]
fn a_recipe_corrects_an_advisory_that_names_too_early_a_fix() {
    let [advisories, own] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    fs::write(advisories.path().join("a.json"), advisory(MODULE).to_string()).unwrap();
    let sources = Sources {
        advisories: AdvisoryOrigin::Folder(advisories.path().to_owned()),
        directory: Some(own.path().to_owned()),
        ..Sources::default()
    };
    let answers = || {
        ["v0.9.0", "v1.1.0", "v1.3.0", "v1.4.0"].map(|version| {
            let mut service = service();
            service.files[0].components[0].version = version.into();
            answer(&service, &sources)
        })
    };
    assert_eq!(answers(), [Answer::Clean, Answer::Open, Answer::Clean, Answer::Clean]);
    let recipe = format!(
        "version = 1\nadvisory = '{ID}'\ncomponent = '{MODULE}'\nserves = ['1.1.0']\nauthor = 'a test'\n\
         needs_restart = 'a reason'\nfixed = '1.4.0'"
    );
    fs::create_dir(sources.place("recipes")).unwrap();
    fs::write(sources.place("recipes/a.toml"), recipe).unwrap();
    assert_eq!(answers(), [Answer::Clean, Answer::Open, Answer::Open, Answer::Clean]);
}
