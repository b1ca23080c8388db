//! The places from which the options of a JVM let it load classes, as java(1) describes them.

use std::path::Path;

/// Options with a list of paths as their value.
const CLASS_PATH: [&str; 4] = ["-cp", "-classpath", "--class-path", "-Djava.class.path"];
const MODULE_PATH: [&str; 3] = ["-p", "--module-path", "--upgrade-module-path"];
/// The other options whose value may be the next argument.
const WITH_VALUE: [&str; 8] = [
    "--patch-module",
    "--add-modules",
    "--add-opens",
    "--add-exports",
    "--add-reads",
    "--limit-modules",
    "--enable-native-access",
    "--source",
];
const ARGUMENT_FILES_MAX: usize = 64;

/// A place that an option names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Entry {
    /// A jar, a directory of classes, or a source file.
    Path(String),
    /// The jars in a directory.
    Jars(String),
    /// The web applications in a directory. Tomcat closes their jars when they are idle.
    Applications(String),
    /// A file of options that can't be read.
    Unreadable(String),
}

/// The entries and the main class or jar of a process with these arguments and variables. `read` gives the text of a file of options.
pub(crate) fn entries(
    arguments: &[String],
    environment: &[String],
    read: &dyn Fn(&str) -> Option<String>,
) -> (Vec<Entry>, String) {
    let variable =
        |name: &str| environment.iter().find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    // Another launcher, such as jsvc, has options of its own, so that the main class can't be told.
    let is_java = arguments.first().is_some_and(|program| Path::new(program).ends_with("java"));
    let implicit = ["JAVA_TOOL_OPTIONS", "_JAVA_OPTIONS", "JDK_JAVA_OPTIONS"]
        .into_iter()
        .filter_map(variable)
        .flat_map(words);
    let mut pending: Vec<_> = implicit.chain(arguments.iter().skip(1).cloned()).rev().collect();
    let (mut all, mut class_path, mut files, mut is_jar) = (Vec::new(), None, 0, false);
    let mut main = String::new();
    let mut default = variable("CLASSPATH").or(is_java.then_some("."));
    while let Some(word) = pending.pop() {
        let (option, value) = match word.split_once('=') {
            Some((option, value)) => (option, value.to_owned()),
            None if CLASS_PATH.iter().chain(&MODULE_PATH).chain(&WITH_VALUE).any(|known| *known == word) => {
                (&*word, pending.pop().unwrap_or_default())
            }
            None => (&*word, String::new()),
        };
        if let Some(file) = word.strip_prefix('@').or(word.strip_prefix("-XX:VMOptionsFile=")) {
            files += 1;
            match (files <= ARGUMENT_FILES_MAX).then(|| read(file)).flatten() {
                Some(text) => pending.extend(words(&text).into_iter().rev()),
                None => all.push(Entry::Unreadable(file.to_owned())),
            }
            continue;
        }
        match option {
            _ if CLASS_PATH.contains(&option) => class_path = Some(value),
            _ if MODULE_PATH.contains(&option)
                || option == "-Djava.ext.dirs"
                || option == "-Dloader.path" =>
            {
                all.extend(
                    value
                        .split([':', ','])
                        .flat_map(|path| [Entry::Path, Entry::Jars].map(|kind| kind(path.to_owned()))),
                );
            }
            "--patch-module" => all.extend(list(value.split_once('=').unwrap_or_default().1)),
            "-Dcatalina.base" | "-Dcatalina.home" => {
                all.push(Entry::Jars(format!("{value}/lib")));
                all.extend(option.ends_with("base").then(|| Entry::Applications(format!("{value}/webapps"))));
            }
            _ if option.starts_with("-javaagent:") || option.starts_with("-Xbootclasspath") => {
                all.extend(option.split(':').skip(1).filter(|path| !path.is_empty()).flat_map(list));
            }
            "-jar" => is_jar = true,
            "-m" | "--module" if is_java => {
                main = if value.is_empty() { pending.pop().unwrap_or_default() } else { value };
                default = variable("CLASSPATH");
                break;
            }
            _ if option.starts_with('-') => {}
            _ if is_jar => {
                main.extend(word.rsplit('/').next());
                class_path = Some(word);
                break;
            }
            _ if is_java => {
                all.extend(word.strip_suffix(".java").map(|_| Entry::Path(word.clone())));
                main = word;
                break;
            }
            _ => {}
        }
    }
    all.extend(class_path.as_deref().or(default).into_iter().flat_map(list));
    (all, main)
}

fn list(paths: &str) -> impl Iterator<Item = Entry> {
    paths.split(':').map(|path| {
        path.strip_suffix('*')
            .map_or_else(|| Entry::Path(path.to_owned()), |path| Entry::Jars(path.to_owned()))
    })
}

/// The entries of the attribute `Class-Path`: URLs that are relative to the jar.
pub(crate) fn of_manifest(jar: &str, urls: &str) -> Vec<Entry> {
    let entry = |url: &str| {
        let path = percent_encoding::percent_decode_str(url.trim_start_matches("file:")).decode_utf8_lossy();
        Entry::Path(Path::new(jar).with_file_name(&*path).display().to_string())
    };
    urls.split_whitespace().map(entry).collect()
}

/// The arguments in a file of options.
fn words(text: &str) -> Vec<String> {
    let (mut all, mut word, mut quote, mut letters) =
        (Vec::new(), None::<String>, None, text.chars().peekable());
    while let Some(letter) = letters.next() {
        match (letter, quote) {
            ('\n' | '\r', _) | (' ' | '\t' | '\x0c', None) => {
                all.extend(word.take());
                quote = None;
            }
            ('#', None) => while letters.next_if(|next| *next != '\n').is_some() {},
            ('"' | '\'', _) if quote.is_none_or(|open| open == letter) => {
                word.get_or_insert_default();
                quote = quote.xor(Some(letter));
            }
            ('\\', Some(_)) => match letters.next() {
                Some('\n' | '\r') => while letters.next_if(char::is_ascii_whitespace).is_some() {},
                escaped => word.get_or_insert_default().extend(escaped),
            },
            _ => word.get_or_insert_default().push(letter),
        }
    }
    all.extend(word);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_of_a_class_path() {
        let file = |name: &str| match name {
            "options" => Some("# -cp no\r\n-cp \"a b:\\\r\n   c\"\r\n".to_owned()),
            "loop" => Some("@loop".to_owned()),
            _ => None,
        };
        for (command, variable, expected) in [
            ("java -cp no --add-opens x/y=z -cp a:lib/* Main -cp no", "CLASSPATH=no", "Path(a), Jars(lib/)"),
            ("java --class-path=a Main", "", "Path(a)"),
            ("java Main", "CLASSPATH=a", "Path(a)"),
            ("java Main.java", "", "Path(Main.java), Path(.)"),
            ("java -cp no -jar -Xmx1g a @no", "JAVA_TOOL_OPTIONS=-javaagent:b=c:d", "Path(b), Path(a)"),
            ("java @options @gone @loop Main", "", "Unreadable(gone), Unreadable(loop), Path(a b), Path(c)"),
            (
                "java -p a --patch-module m=b -Xbootclasspath/a:c -m m/Main",
                "",
                "Path(a), Jars(a), Path(b), Path(c)",
            ),
            (
                "jsvc -user web -cp a -Dcatalina.base=b Main",
                "",
                "Jars(b/lib), Applications(b/webapps), Path(a)",
            ),
        ] {
            let (found, _) = entries(&words(command), &[variable.to_owned()], &file);
            assert_eq!(format!("{found:?}").replace('"', ""), format!("[{expected}]"), "{command}");
        }
        let main = |command| entries(&words(command), &[], &file).1;
        assert_eq!(["java -cp a b.Main c", "java -jar /a/b.jar c"].map(main), ["b.Main", "b.jar"]);
        let expected = ["/app/lib/a b.jar", "/c.jar"].map(|path| Entry::Path(path.to_owned()));
        assert_eq!(of_manifest("/app/main.jar", "lib/a%20b.jar  file:/c.jar"), expected);
    }
}
