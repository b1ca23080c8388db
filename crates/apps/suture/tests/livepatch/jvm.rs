//! Patches jars in running JVMs. The fixed jar in a JVM of its own tells what each answer must be.

mod caches;
mod conditions;
mod neighbours;
mod old_code;
mod on_load;
mod operations;
mod other_jars;
mod refusals;
mod releases;
mod rewriting;
mod state;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use suture_test_support::foreign;

use crate::shared_builds::{self, Inputs};
use crate::support::{Pair, Target, root, run};

/// The `java` of the machine, and the oldest that Suture patches.
const INSTALLED: &str = "";
const OLDEST: &str = "8";
const IMPORTS: &str = "import java.util.*; import java.util.function.*;";

/// The program `java` of a version.
fn java(version: &str) -> PathBuf {
    if version == INSTALLED {
        return "java".into();
    }
    foreign("conda", &[&format!("openjdk={version}")]).join("bin/java")
}

/// Makes the jars `app.old.jar` and `app.new.jar` of both sides of each `«…|…»`. Each `// PACKAGE/CLASS` begins a file,
/// which is a resource if its name has a dot.
pub(crate) fn jars(source: &str, release: u8) -> Pair {
    let inputs = Inputs::new(include_str!("jvm.rs"))
        .program("javac")
        .sources(&root().join("fixtures/jvm/Shell.java"), "");
    let directory = shared_builds::copy_of(&[source, &release.to_string()], &inputs, |directory| {
        for (side, name) in ["old", "new"].into_iter().enumerate() {
            let parts = source.split(['«', '»']).enumerate();
            let text: String = parts
                .map(|(at, part)| if at % 2 == 0 { part } else { part.split('|').nth(side).unwrap() })
                .collect();
            for (path, code) in text
                .split("// ")
                .filter_map(|file| file.split_once('\n'))
                .filter(|(path, _)| !path.is_empty())
            {
                let (package, _) = path.rsplit_once('/').unwrap();
                fs::create_dir_all(directory.join(name).join(package)).unwrap();
                let (file, text) = if path.contains('.') {
                    (path.to_owned(), code.to_owned())
                } else {
                    (
                        format!("{path}.java"),
                        format!("package {}; {IMPORTS}\n{code}", package.replace('/', ".")),
                    )
                };
                fs::write(directory.join(name).join(file), text).unwrap();
            }
        }
        let script = format!(
            r#"quick='-J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC'
            for side in old new; do
              javac $quick --release {release} -encoding UTF-8 -nowarn -Xlint:-options -d classes $(find $side -name '*.java' | sort) "$0"
              mv classes/Shell.class .
              find $side -name '*.java' -delete
              cp -r $side/. classes
              jar $quick cf app.$side.jar -C classes .
              rm -r classes $side
            done"#
        );
        run(Command::new("sh")
            .args(["-ec", &script])
            .arg(root().join("fixtures/jvm/Shell.java"))
            .current_dir(directory));
    });
    let mut pair = Pair::kept(directory, "app");
    (pair.old, pair.new) = (pair.old.with_added_extension("jar"), pair.new.with_added_extension("jar"));
    pair
}

fn command(version: &str, jar: &Path, options: &[&str]) -> Command {
    let mut command = Command::new(java(version));
    command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx64m"]).args(options);
    command.arg("-cp").arg(format!(".:{}", jar.display())).arg("Shell").current_dir(jar.parent().unwrap());
    command
}

/// Starts a JVM that has loaded no class of the jar yet.
fn start(version: &str, jar: &Path, options: &[&str]) -> Target {
    let mut target = Target::start(command(version, jar, options));
    assert_eq!(target.ask("idle"), "idle");
    target
}

fn done(pair: &Pair, verb: &[&str], target: &Target) {
    let ran = pair.operate(verb, target, &crate::support::LONG);
    assert_eq!((ran.exit, ran.outcome()), (Some(0), "done"), "{verb:?}: {ran:?}");
}
