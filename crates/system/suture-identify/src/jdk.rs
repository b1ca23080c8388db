//! The vendor and the version of a JDK, from its `release` file and from its `libjvm.so`.

use std::fs::{File, Metadata};
use std::io::Read as _;

use suture_classes::jar::ReaderAt;
use suture_fleet_api::software::{Component, Ecosystem};

use super::elf::Elf;
use super::identifiers::Jdk;
use super::packages::Database;

const RELEASE_BYTES_MAX: u64 = 64 << 10;
/// The library has a banner such as `OpenJDK 64-Bit Server VM (…) for linux-amd64 JRE (17.0.15+6), built on …`.
const BANNER: &[u8] = b" JRE (";
/// conda-forge names no implementor, but its versions have the account that has built them.
const VENDORS: [(&str, &[&str]); 4] = [
    ("Temurin", &["Temurin", "Adoptium"]),
    ("Corretto", &["Corretto", "Amazon"]),
    ("Zulu", &["Zulu", "Azul"]),
    ("conda-forge", &["adhoc.conda.", "adhoc.rattler."]),
];
/// These backport fixes, so only their packages tell what a build has.
const DISTRIBUTIONS: [&str; 2] = ["Debian", "Ubuntu"];
/// Such a build has the number of a release, and lacks the fixes that are published with that release.
const PREVIEWS: [&str; 3] = ["-ea", "-beta", "-Nightly"];
/// Applications and package managers put other files into the same directories.
const LIBRARIES: &str = "attach awt awt_headless awt_xawt dt_socket extnet fontmanager freetype instrument j2gss j2pcsc \
    j2pkcs11 jaas jaas_unix java javajpeg jawt jdwp jimage jli jsig jsound jsvml jvm lcms le management management_agent \
    management_ext mlib_image net nio prefs rmi sctp simdsort sleef sunec syslookup verify zip";
const JARS: &str = "charsets cldrdata dnsns jaccess jce jfr jrt-fs jsse localedata nashorn resources rt sunec sunjce_provider \
    sunpkcs11 tools zipfs";

/// The JDK of a running JVM.
#[derive(Debug)]
pub struct InstalledJdk {
    /// Its name is the vendor.
    pub component: Component,
    home: String,
}

impl InstalledJdk {
    /// Identifies the JDK of the `libjvm.so` at `path`, which has this content and length.
    ///
    /// The version comes from that library if there is no `release` file, or if the file fails `is_current`.
    pub fn of(
        path: &str,
        (library, len): (&dyn ReaderAt, u64),
        system: &Database,
        is_current: impl Fn(&Metadata) -> bool,
    ) -> Option<Self> {
        let (runtime, rest) = path.rsplit_once("/lib/")?;
        // Java 8 has a directory for the CPU, and its JDK has the runtime in `jre`.
        let home = runtime.strip_suffix("/jre").filter(|_| rest.matches('/').count() == 2).unwrap_or(runtime);
        let mut files = [runtime, home].into_iter().filter_map(|top| system.open(&format!("{top}/release")));
        let (text, found) = files.find_map(read).unzip();
        let mut banner = String::new();
        Elf::parse(library, len)?.search(".rodata", &[BANNER], |found| {
            let line = found.after.split(|byte| *byte == 0).next().unwrap_or_default();
            if let Some((build, _)) = String::from_utf8_lossy(line).split_once("), built on ") {
                build.clone_into(&mut banner);
            }
        });
        let is_current = found.as_ref().is_some_and(is_current);
        Some(Self {
            component: component(&text.unwrap_or_default(), is_current, &banner)?,
            home: home.to_owned(),
        })
    }

    /// Whether a file is its launcher, or one of its libraries or jars.
    pub fn has(&self, path: &str) -> bool {
        let inner = path.strip_prefix(&self.home).unwrap_or_default();
        let inner = inner.strip_prefix("/jre").unwrap_or(inner);
        let name = inner.strip_prefix("/lib/").and_then(|rest| rest.rsplit('/').next()).unwrap_or_default();
        let is_in = |all: &str, stem: Option<&str>| all.split(' ').any(|known| Some(known) == stem);
        inner == "/bin/java"
            || is_in(LIBRARIES, name.strip_prefix("lib").and_then(|rest| rest.strip_suffix(".so")))
            || is_in(JARS, name.strip_suffix(".jar"))
    }
}

/// It reads no more than the stated length, because some files of `/proc` have none and block.
fn read(file: File) -> Option<(Vec<u8>, Metadata)> {
    let (found, mut text) =
        (file.metadata().ok().filter(|found| found.len() <= RELEASE_BYTES_MAX)?, Vec::new());
    file.take(found.len()).read_to_end(&mut text).ok()?;
    Some((text, found))
}

fn component(release: &[u8], is_current: bool, banner: &str) -> Option<Component> {
    let release = suture_text::properties::parse(release);
    let value = |key: &str| release.get(key).map_or("", |value| value.trim().trim_matches(['"', '\'']));
    let (implementor, build) = (value("IMPLEMENTOR"), value("JAVA_RUNTIME_VERSION"));
    let texts = [implementor, value("IMPLEMENTOR_VERSION"), build, banner];
    let mentions = |text: &str, words: &[&str]| words.iter().any(|word| text.contains(word));
    let known = texts.iter().find_map(|text| VENDORS.iter().find(|(_, words)| mentions(text, words)));
    if known.is_none() && texts.iter().any(|text| mentions(text, &DISTRIBUTIONS)) {
        return None;
    }
    let words = implementor.split(|own: char| !own.is_ascii_alphanumeric()).filter(|word| word.len() > 1);
    let other = Some(words.collect::<Vec<_>>().join("-")).filter(|name| (1..=40).contains(&name.len()));
    // Zulu 8 has its own version before that of Java.
    let running = banner.rsplit('(').next().unwrap_or_default();
    let stated = numbers(value("JAVA_VERSION")).filter(|_| is_current);
    let is_preview = mentions(running, &PREVIEWS) || stated.is_some() && mentions(build, &PREVIEWS);
    Some(Component {
        ecosystem: Ecosystem::Jdk,
        name: known.map(|(name, _)| (*name).to_owned()).or(other).unwrap_or_else(|| "OpenJDK".to_owned()),
        version: stated.or_else(|| numbers(running))? + if is_preview { "-ea" } else { "" },
        source: Jdk::PACKAGE.to_owned(),
    })
}

/// The numbers of a version as advisories write them: `8.0.472` for `1.8.0_472-b08`.
fn numbers(version: &str) -> Option<String> {
    let version = version.strip_prefix("1.").unwrap_or(version).split(['-', '+']).next()?;
    let parts: Vec<_> = version.split(['.', '_']).collect();
    let is_number = |part: &&str| part.parse::<u16>().is_ok_and(|number| number.to_string() == *part);
    (parts.len() <= 6 && parts[0] != "0" && parts.iter().all(is_number)).then(|| parts.join("."))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;
    use std::path::Path;

    use nix::sys::stat::Mode;

    use super::super::elf::tests::file;
    use super::*;

    fn summary(component: Option<Component>) -> String {
        component.map_or("?".to_owned(), |own| format!("{} {}", own.name, own.version))
    }

    #[test]
    fn each_vendor_has_its_name_and_the_version_of_advisories() {
        for (release, banner, expected) in [
            ("IMPLEMENTOR=\"Eclipse Adoptium\"\nJAVA_VERSION=\"25.0.3\"", "25.0.3+9-LTS", "Temurin 25.0.3"),
            ("\u{feff}JAVA_VERSION=21.0.8\r\nIMPLEMENTOR=Amazon.com Inc.\r\n", "", "Corretto 21.0.8"),
            ("IMPLEMENTOR='Azul Systems, Inc.'\nJAVA_VERSION='17.0.4.1' ", "", "Zulu 17.0.4.1"),
            (
                "IMPLEMENTOR=\"N/A\"\nJAVA_VERSION=\"21.0.10\"",
                "21.0.10-internal-adhoc.conda.src",
                "conda-forge 21.0.10",
            ),
            ("", "11.0.30-internal+0-adhoc.rattler.src", "conda-forge 11.0.30"),
            ("", "Zulu 8.90.0.19-CA-linux64) (1.8.0_472-b08", "Zulu 8.0.472"),
            ("JAVA_VERSION=\"1.8.0_222\"", "", "OpenJDK 8.0.222"),
            ("IMPLEMENTOR=\"SAP SE\"\nJAVA_VERSION=\"25\"", "", "SAP-SE 25"),
            ("JAVA_VERSION=\"21.0.9\"\nJAVA_RUNTIME_VERSION=\"21.0.9+4-Nightly\"", "", "OpenJDK 21.0.9-ea"),
            ("IMPLEMENTOR=\"$(\x1b)\"\nJAVA_VERSION=\"99999999999\"", "17.0.1+2", "OpenJDK 17.0.1"),
            ("IMPLEMENTOR=\"Debian\"\nJAVA_VERSION=\"17.0.15\"", "", "?"),
            ("JAVA_VERSION=\"", "", "?"),
            ("JAVA_VERSION=\"17..1\"", "new", "?"),
            ("JAVA_VERSION=0", "", "?"),
        ] {
            assert_eq!(summary(component(release.as_bytes(), true, banner)), expected, "{release}");
        }
    }

    #[test]
    fn the_library_has_the_version_if_the_release_file_is_new_or_unusable() {
        let top = tempfile::tempdir().unwrap();
        let (home, release) = (top.path().display(), top.path().join("release"));
        let library =
            file(&[(".rodata", b"\0a JRE (1)\0VM for linux-amd64 JRE (1.8.0_402-b06), built on Monday\0")]);
        let (path, system) =
            (format!("{home}/jre/lib/amd64/server/libjvm.so"), Database::read(Path::new("/")));
        let jdk =
            |is_current| InstalledJdk::of(&path, (&library, library.len() as u64), &system, |_| is_current);
        let found = |is_current| summary(jdk(is_current).map(|jdk| jdk.component));
        let text = "IMPLEMENTOR=\"Eclipse Adoptium\"\nJAVA_VERSION=\"1.8.0_412\"\n";
        fs::write(&release, text).unwrap();
        assert_eq!([found(true), found(false)], ["Temurin 8.0.412", "Temurin 8.0.402"]);
        fs::write(&release, text.repeat(10_000)).unwrap();
        assert_eq!(found(true), "OpenJDK 8.0.402");
        fs::remove_file(&release).unwrap();
        nix::unistd::mkfifo(&release, Mode::S_IRWXU).unwrap();
        assert_eq!(found(true), "OpenJDK 8.0.402");
        fs::remove_file(&release).unwrap();
        symlink("release", &release).unwrap();
        assert_eq!(found(true), "OpenJDK 8.0.402");

        let has = |inner: &str| jdk(true).unwrap().has(&format!("{home}{inner}"));
        assert_eq!(["/bin/java", "/jre/lib/amd64/libzip.so", "/jre/lib/rt.jar"].map(has), [true; 3]);
        assert_eq!(
            ["/bin/python", "/lib/libz.so.1", "/jre/lib/ext/app.jar", "2/lib/libzip.so"].map(has),
            [false; 4]
        );
    }
}
