//! Gives builds of Go their link maps. A wrapper of `go` keeps what each link was made from, and changes no result.

mod flags;
pub(crate) mod modules;
pub(crate) mod recipe;
mod requirements;
pub(crate) mod versions;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use suture_elf::runtime::Runtime;
use suture_elf::{Build, twin};
use suture_go::link_map::{self, Package};

use crate::wrappers::{self, quoted};

/// Runs a tool for `go -toolexec`. After a link it keeps the program, the list of packages, and a link with symbols.
const TOOL: &str = r#"case ${1##*/}:$2 in
  link:-V=*) exec "$@" ;;
  link:*) ;;
  *) exec "$@" ;;
esac
# Go 1.23 has no weak pointers yet, and would refuse the two functions that shadow fields take from its runtime.
case $("$1" -V) in
  *' go1.23'*) linker=$1; shift; set -- "$linker" -checklinkname=0 "$@" ;;
esac
"$@" || exit
kept=$(mktemp -d "${0%/*}/links/XXXXXXXX") || exit
option= stripped=
for argument; do
  shift
  case $option in
    -o) output=$argument argument=$kept/whole ;;
    -importcfg) cp "$argument" "$kept/packages" || exit ;;
  esac
  option=$argument
  case $argument in
    -s|-w|--s|--w|-s=*|-w=*) stripped=yes ;;
    *) set -- "$@" "$argument" ;;
  esac
done
cp "$output" "$kept/program" || exit
[ -z "$stripped" ] || exec "$@"
"#;

/// Where the links of a build are kept.
pub(crate) struct Links {
    /// The root directory of the build.
    root: PathBuf,
    /// As the build sees it.
    directory: PathBuf,
}

pub(crate) fn is_go(content: &[u8]) -> bool {
    Runtime::of_file(content) == Some(Runtime::Go)
}

impl Links {
    pub(crate) fn new(root: &Path, directory: PathBuf) -> Self {
        Self { root: root.to_owned(), directory }
    }

    fn outside(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// Forgets earlier links, and returns the body of the wrapper for the command `real`.
    pub(crate) fn begin(&self, real: &Path) -> io::Result<String> {
        self.forget()?;
        let directory = self.outside(&self.directory);
        fs::create_dir_all(directory.join("links"))?;
        wrappers::script(&directory.join("suture-go-tool"), TOOL)?;
        let (real, directory) = (quoted(real), quoted(&self.directory));
        Ok(format!(
            r#"for argument; do
  case $argument in
    build|install)
      export GOTMPDIR={directory} PATH="$PATH":{directory} GOFLAGS="$({real} env GOFLAGS) -work -toolexec=suture-go-tool"
      break ;;
  esac
done
exec {real} "$@"
"#
        ))
    }

    /// Puts the wrapper among those of the compilers, if `PATH` has Go.
    pub(crate) fn wrap(&self, directory: &Path) -> io::Result<()> {
        let Some(real) = wrappers::find("go") else { return Ok(()) };
        // The other wrappers would change its C code, which must be that of the running program.
        let own = quoted(directory);
        let unwrap = format!("case $PATH in *{own}:*) PATH=${{PATH%%{own}:*}}${{PATH#*{own}:}} ;; esac\n");
        wrappers::script(&directory.join("go"), &(unwrap + &self.begin(&real)?))
    }

    pub(crate) fn forget(&self) -> io::Result<()> {
        crate::tree::remove(&self.outside(&self.directory))
    }

    /// The program `content` with its symbols and its link map. `None` if no kept link has made it.
    pub(crate) fn complete(&self, content: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let made = Build::parse(content).map_err(io::Error::other)?;
        for link in fs::read_dir(self.outside(&self.directory).join("links")).into_iter().flatten() {
            let link = link?.path();
            let Ok(program) = fs::read(link.join("program")) else { continue };
            if !Build::parse(&program).is_ok_and(|program| twin::differences(&made, &program).is_empty()) {
                continue;
            }
            let list = fs::read_to_string(link.join("packages"))?;
            let files = list.lines().filter_map(|line| line.strip_prefix("packagefile ")?.split_once('='));
            let read = |(path, file)| Ok((path, fs::read(self.outside(Path::new(file)))?));
            let archives = files.map(read).collect::<io::Result<Vec<_>>>()?;
            let packages: Vec<_> = archives.iter().map(|(path, archive)| Package { path, archive }).collect();
            // The command `go` writes the final id into the program after the link.
            let program = twin::with_build_id_of(&made, &program).unwrap_or(program);
            return link_map::add(&program, fs::read(link.join("whole")).ok().as_deref(), &packages)
                .map(Some)
                .map_err(io::Error::other);
        }
        Ok(None)
    }
}
