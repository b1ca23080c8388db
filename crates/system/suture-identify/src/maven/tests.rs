//! Jars as Maven, Gradle and their plugins write them.

use std::io::Write as _;

use super::*;

/// Each word of `parts` is a class, a record `GROUP:ARTIFACT:VERSION`, an attribute `NAME=VALUE`, or a module `@VERSION`.
fn summary(path: &str, parts: &str) -> String {
    let mut files = BTreeMap::<String, Vec<u8>>::new();
    for part in parts.split(' ') {
        if let Some(version) = part.strip_prefix('@') {
            files.insert("module-info.class".to_owned(), module(version));
            continue;
        }
        let (name, text) = match (part.split_once('='), &part.split(':').collect::<Vec<_>>()[..]) {
            (Some((name, value)), _) => {
                ("META-INF/MANIFEST.MF".to_owned(), format!("{name}: \r\n {value}\r\n"))
            }
            (_, [group, name, version]) => (
                format!("META-INF/maven/{group}/{name}/pom.properties"),
                format!("groupId={group}\nartifactId={name}\nversion={version}"),
            ),
            _ => (format!("{part}.class"), String::new()),
        };
        files.entry(name).or_default().extend(text.bytes());
    }
    let mut archive = rawzip::ZipArchiveWriter::new(Vec::new());
    for (name, text) in files {
        let (mut entry, config) = archive.new_file(name.as_str()).start().unwrap();
        let mut writer = config.wrap(&mut entry);
        writer.write_all(&text).unwrap();
        let (_, descriptor) = writer.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    let bytes = archive.finish().unwrap();
    Contents::of_jar(&Jar::open(&bytes, bytes.len() as u64).unwrap(), path).summary()
}

/// The descriptor of a module with a version, and without any other entry.
fn module(version: &str) -> Vec<u8> {
    let pool =
        b"\xca\xfe\xba\xbe\0\0\0\x35\0\x06\x01\0\x0bmodule-info\x07\0\x01\x13\0\x01\x01\0\x06Module\x01\0";
    let rest = [0x8000, 2, 0, 0, 0, 0, 1, 4, 0, 16, 3, 0, 5, 0, 0, 0, 0, 0].map(u16::to_be_bytes);
    [pool, &[version.len() as u8][..], version.as_bytes(), rest.as_flattened()].concat()
}

#[test]
fn a_jar_without_a_record_needs_content_that_confirms_its_name() {
    for (path, parts, expected) in [
        ("/a/kafka_2.13-3.9.1.jar", "kafka/A", ":kafka_2.13 3.9.1"),
        ("log4j-1.2-api-2.0-rc1-linux-x86_64.jar", "org/apache/log4j/A", ":log4j-1.2-api 2.0-rc1"),
        ("zstd-jni-1.5.6-4.jar", "zstd/A Bundle-Version=1.5.6.4", ":zstd-jni 1.5.6-4"),
        ("x.jar", "A Implementation-Title=web Implementation-Version=1.0", ":web 1.0"),
        ("web-1.0.jar", "org/other/A", ":web 1.0, ?"),
        ("web-1.1.jar", "web/A Implementation-Version=1.0", ":web 1.0, :web 1.1, ?"),
        ("web-1.1.jar", "web/A @1.0", ":web 1.0, :web 1.1, ?"),
        ("web-1.1.jar", "web/A @1.1", ":web 1.1"),
        ("org.acme.web-1.0.jar", "org/acme/web/A", ":org.acme.web 1.0, ?"),
        ("web.jar", "web/A", "?"),
        ("teku-app-1.0.jar", "teku/app/A", ":teku-app 1.0"),
        (
            "teku-ethereum-spec-25.1.0.jar",
            "tech/pegasys/teku/spec/A Implementation-Title=teku-ethereum-spec",
            ":teku-ethereum-spec 25.1.0, tech.pegasys.teku.internal:ethereum-spec 25.1.0, tech.pegasys.teku.internal:spec 25.1.0",
        ),
        (
            "catalina.jar",
            "Bundle-SymbolicName=org.apache.tomcat-catalina Bundle-Version=9.0.1",
            ":tomcat-catalina 9.0.1, org.apache.tomcat:tomcat 9.0.1",
        ),
    ] {
        assert_eq!(summary(path, parts), expected, "{path}");
    }
}

#[test]
fn a_record_does_not_stand_for_the_rest_of_a_jar() {
    for (path, parts, expected) in [
        ("renamed.jar", "io.z:web:1 io/z/A", "io.z:web 1"),
        ("web-1.jar", "io.z:web:1 io.a:b:2 io/z/A io/z/shaded/io/a/A", "io.z:web 1, io.a:b 2"),
        ("web-1.jar", "io.a:b:2 web/A io/a/A", ":web 1, io.a:b 2"),
        ("web-1.jar", "io.z:web:1 io/z/A io/z/shaded/com/google/gson/A", "io.z:web 1, ?com.google.gson"),
        ("web-1.jar", "io.z:web:1 io/z/A io/z/shaded/gson/stream/A", "io.z:web 1, ?gson"),
        ("web-1.jar", "io.z:web:1 io.a:gson:2 io/z/A io/z/shaded/gson/A", "io.z:web 1, io.a:gson 2"),
        (
            "kafka-reader.jar",
            "io.z:kafka-reader:1 io/z/A org/apache/kafka/A",
            "io.z:kafka-reader 1, ?org.apache.kafka",
        ),
        ("app.jar", "io.a:b:2 io/a/A com/acme/A", "io.a:b 2, ?com.acme"),
        ("web.jar", "io.z:web:${revision} io/z/A", "?io.z:web"),
    ] {
        assert_eq!(summary(path, parts), expected, "{parts}");
    }
}
