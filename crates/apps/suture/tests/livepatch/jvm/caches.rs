//! Released fixes of Jackson, Spring and Tomcat, in JVMs whose caches have the results of the old code.

use std::fs;
use std::process::Command;

use suture_test_support::foreign;

use super::{IMPORTS, done};
use crate::support::{LONG, Pair, Target, root, run};

const JACKSON: &str = r#"
import com.fasterxml.jackson.annotation.*;
import com.fasterxml.jackson.databind.*;
public class Main {
    static class User { public int rank; }
    static class Form {
        @JsonIgnoreProperties("rank") @JsonFormat(with = JsonFormat.Feature.ACCEPT_CASE_INSENSITIVE_PROPERTIES)
        public User user;
    }
    static final String INPUT = "{\"user\": {\"rank\": 9}}";
    static class Mapper extends ObjectMapper {
        JsonDeserializer<Object> peek() { return _rootDeserializers.get(constructType(Form.class)); }
    }
    static class Keeper {
        static JsonDeserializer<Object> own;
        static JsonDeserializer<Object> get(DeserializationContext context) throws Exception {
            if (own == null) own = context.findRootValueDeserializer(MAPPER.constructType(Form.class));
            return own;
        }
    }
    static final Mapper MAPPER = new Mapper();
    static final ObjectReader READER = MAPPER.readerFor(Form.class);
    static final ObjectWriter WRITER = MAPPER.writerFor(User.class);
    static ObjectReader later;
    static MappingIterator<Form> stream;
    static String judge(Object form) { return ((Form) form).user.rank == 9 ? "old" : "new"; }
    static DeserializationContext context() throws Exception {
        return ((com.fasterxml.jackson.databind.deser.DefaultDeserializationContext) MAPPER.getDeserializationContext())
            .createInstance(MAPPER.getDeserializationConfig(), MAPPER.createParser(INPUT), null);
    }
    public static String answer(String line) throws Exception {
        switch (line) {
            case "mapper": return judge(MAPPER.readValue(INPUT, Form.class));
            case "reader": return judge(READER.readValue(INPUT));
            case "list": return judge(MAPPER.readValue("[" + INPUT + "]", Form[].class)[0]);
            case "later": return judge((later == null ? later = MAPPER.reader() : later).forType(Form.class).readValue(INPUT));
            case "write": return WRITER.writeValueAsString(new User() { public int secret; });
            case "stream": return judge((stream == null ? stream = READER.readValues(INPUT.repeat(9)) : stream).next());
            default:
                DeserializationContext context = context();
                context.getParser().nextToken();
                return judge((line.equals("own") ? Keeper.get(context) : MAPPER.peek()).deserialize(context.getParser(), context));
        }
    }
}"#;

const SPRING: &str = r#"
public class Main {
    public static String answer(String line) {
        return org.springframework.beans.BeanUtils.getPropertyDescriptor(Class.class, "module") != null ? "old" : "new";
    }
}"#;

const TOMCAT: &str = r#"
import org.apache.catalina.webresources.*;
public class Main {
    static StandardRoot root;
    public static String answer(String line) throws Exception {
        if (root == null) {
            root = new StandardRoot(new org.apache.catalina.core.StandardContext()) {
                @Override protected void initInternal() {}
            };
            root.setCacheTtl(3_600_000);
            root.addPreResources(new DirResourceSet(root, "/mount", System.getProperty("user.dir"), "/"));
            root.start();
        }
        return root.getResource("/mountMain.java").exists() ? "old" : "new";
    }
}"#;

/// Makes the delta of some classes of two releases, and starts `main` with the first.
fn released(artifact: &str, versions: [&str; 2], class: &str, main: &str) -> (Pair, Target) {
    let libraries = versions.map(|version| foreign("maven", &[&format!("{artifact}:{version}")]));
    let name = artifact.rsplit(':').next().unwrap();
    let mut pair = Pair::kept(tempfile::tempdir().unwrap(), "app");
    [pair.old, pair.new] = [0, 1].map(|side| libraries[side].join(format!("{name}-{}.jar", versions[side])));
    let made = pair.try_diff(&["--class", class]);
    assert!(made.json["notes"].to_string().contains("start empty for the patched code"), "{made:?}");

    fs::write(pair.directory().join("Main.java"), format!("package app; {IMPORTS}{main}")).unwrap();
    let tool = |name: &str| {
        let mut command = Command::new(name);
        command.arg("-cp").arg(format!(".:{}/*", libraries[0].display())).current_dir(pair.directory());
        command
    };
    run(tool("javac")
        .args(["-J-XX:TieredStopAtLevel=1", "-d", ".", "Main.java"])
        .arg(root().join("fixtures/jvm/Shell.java")));
    let mut java = tool("java");
    java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx64m", "Shell"]);
    (pair, Target::start(java))
}

fn jackson() -> (Pair, Target) {
    let class = "com.fasterxml.jackson.databind.deser.BeanDeserializerBase";
    released("com.fasterxml.jackson.core:jackson-databind", ["2.18.8", "2.18.9"], class, JACKSON)
}

/// The old code fills the caches again before the second apply. `later` is first asked under the patch.
fn switches((pair, target): &mut (Pair, Target), lines: &[&str], later: &[&str]) {
    for line in lines {
        assert_eq!(target.ask(line), "old", "{line}");
    }
    for (verb, answer) in [("apply", "new"), ("revert", "old"), ("apply", "new")] {
        done(pair, &[verb], target);
        for line in lines.iter().chain(later) {
            assert_eq!(target.ask(line), answer, "{verb}: {line}");
        }
    }
    assert!(target.is_protected());
}

#[test]
fn warm_mappers_and_readers_of_jackson_get_the_fix() {
    let mut jackson = jackson();
    switches(&mut jackson, &["mapper", "reader", "list"], &["later"]);
    assert_eq!(jackson.1.ask("write"), r#"{"rank":0}"#);
}

#[test]
fn an_open_stream_or_a_deserializer_of_the_application_keeps_a_jvm_unprotected() {
    for line in ["stream", "own"] {
        let (pair, mut target) = jackson();
        assert_eq!(target.ask(line), "old");
        assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6), "{line}");
        assert_eq!([line, "mapper"].map(|line| target.ask(line)), ["old", "new"]);
    }
}

#[test]
#[should_panic(expected = "a known miss")]
fn a_subclass_that_reads_the_old_cache_is_found() {
    let (pair, mut target) = jackson();
    assert_eq!(target.ask("peek"), "old");
    let exit = pair.operate(&["apply"], &target, &LONG).exit;
    assert!(exit == Some(6) || target.ask("peek") == "new", "a known miss");
}

#[test]
fn the_cached_properties_of_spring_get_the_fix() {
    let class = "org.springframework.beans.CachedIntrospectionResults";
    switches(
        &mut released("org.springframework:spring-beans", ["5.3.17", "5.3.18"], class, SPRING),
        &["ask"],
        &[],
    );
}

#[test]
fn the_cached_resources_of_tomcat_get_the_fix() {
    let (artifact, class) = ("org.apache.tomcat.embed:tomcat-embed-core", "org.apache.catalina.webresources");
    switches(&mut released(artifact, ["10.1.41", "10.1.42"], class, TOMCAT), &["ask"], &[]);
}
