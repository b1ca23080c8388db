//! Jars as Maven, Gradle and their plugins write them.

use std::io::Write as _;

use super::*;

/// Each word of `parts` is a class, a record `GROUP:ARTIFACT:VERSION`, or an attribute `NAME=VALUE`.
fn summary(path: &str, parts: &str) -> String {
    let mut files = BTreeMap::<String, String>::new();
    for part in parts.split(' ') {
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
        files.entry(name).or_default().push_str(&text);
    }
    let mut archive = rawzip::ZipArchiveWriter::new(Vec::new());
    for (name, text) in files {
        let (mut entry, config) = archive.new_file(name.as_str()).start().unwrap();
        let mut writer = config.wrap(&mut entry);
        writer.write_all(text.as_bytes()).unwrap();
        let (_, descriptor) = writer.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    let bytes = archive.finish().unwrap();
    Contents::of_jar(&Jar::open(&bytes, bytes.len() as u64).unwrap(), path).summary()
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
        ("org.acme.web-1.0.jar", "org/acme/web/A", ":org.acme.web 1.0, ?"),
        ("web.jar", "web/A", "?"),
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
