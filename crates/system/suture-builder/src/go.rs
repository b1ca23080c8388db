//! Gives builds of Go their link maps. A wrapper of `go` keeps what each link was made from, and changes no result.

pub mod files;
pub(crate) mod findings;
pub(crate) mod flags;
pub(crate) mod identify;
pub mod modules;
mod port;
pub(crate) mod recipe;
pub mod requirements;
pub mod suite;
pub mod versions;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use object::LittleEndian;
use object::elf::FileHeader64;
use object::read::elf::{FileHeader as _, SectionHeader as _};
use suture_elf::runtime::Runtime;
use suture_elf::{Build, twin};
use suture_go::link_map::{self, Package};
use suture_go::shipped;

use crate::sandbox::Sandbox;
use crate::wrappers::{self, quoted};

/// The limit for all packages of one link.
const ARCHIVE_BYTES_MAX: usize = 8 << 30;

/// Runs a tool for `go -toolexec`. After a link it keeps the program, the list of packages, and a link with symbols.
const TOOL: &str = r#"case ${1##*/}:$2 in
  link:-V=*) exec "$@" ;;
  link:*) ;;
  compile:*)
    # Shadow fields need generics, and a port may embed files. Neither changes a meaning in a module for an older Go.
    old= last=
    for argument; do
      case $argument in -lang=go1.?|-lang=go1.1[0-7]) old=$argument ;; esac
      last=$argument
    done
    needs='(shadow\.|type |suture)Field\['
    case $old in *.1[67]) ;; *) needs="$needs|^//go:embed " ;; esac
    if [ -n "$old" ] && grep -qsE "$needs" "${last%/*}"/*.go; then
      for argument; do
        shift
        [ "$argument" != "$old" ] || argument=-lang=go1.18
        set -- "$@" "$argument"
      done
    fi
    exec "$@" ;;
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
  # The options for the C linker are one word. `-O0` is its default.
  case $option:$argument in
    *-extldflags:*|*:-extldflags=*|*:--extldflags=*)
      kept_options=$(printf '%s\n' "$argument" | sed -E ':a; s/(^|[ ,=])(--?strip-(all|debug)|-s|-S)($|[ ,])/\1-O0\4/; ta')
      [ "$kept_options" = "$argument" ] || stripped=yes argument=$kept_options ;;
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
    let runtime = match Build::parse_any_cpu(content) {
        Ok(build) if !build.sections().is_empty() => Runtime::of_build(&build),
        _ => Runtime::of_file(content),
    };
    runtime == Some(Runtime::Go)
}

/// The build with the link map in the old side of a comparison, which may be the running program with its twin.
pub(crate) fn rebuilt(old: &[u8]) -> &[u8] {
    // This reads no symbols and relocations, of which the running program may have millions.
    let twin = || {
        let sections = FileHeader64::<LittleEndian>::parse(old).ok()?.sections(LittleEndian, old).ok()?;
        sections.section_by_name(LittleEndian, shipped::SECTION.as_bytes())?.1.data(LittleEndian, old).ok()
    };
    twin().unwrap_or(old)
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
    build|install|-c|-export)
      export GOTMPDIR={directory} PATH="$PATH":{directory} GOFLAGS="$({real} env GOFLAGS) -work -toolexec=suture-go-tool"
      break ;;
  esac
done
exec {real} "$@"
"#
        ))
    }

    /// Puts the wrapper among those of the compilers.
    pub(crate) fn wrap(&self, directory: &Path, real: &Path) -> io::Result<()> {
        // The other wrappers would change its C code, which must be that of the running program.
        let own = quoted(directory);
        let unwrap = format!("case $PATH in *{own}:*) PATH=${{PATH%%{own}:*}}${{PATH#*{own}:}} ;; esac\n");
        wrappers::script(&directory.join("go"), &(unwrap + &self.begin(real)?))
    }

    pub(crate) fn forget(&self) -> io::Result<()> {
        crate::tree::remove(&self.outside(&self.directory))
    }

    /// The program `content` with its symbols and its link map. `None` if no kept link has made it.
    pub(crate) fn complete(&self, content: &[u8], sandbox: Option<&Sandbox>) -> io::Result<Option<Vec<u8>>> {
        let read =
            |path: &Path| sandbox.map_or_else(|| fs::read(self.outside(path)), |sandbox| sandbox.read(path));
        let made = Build::parse_any_cpu(content).map_err(io::Error::other)?;
        for link in fs::read_dir(self.outside(&self.directory).join("links")).into_iter().flatten() {
            let link = self.directory.join("links").join(link?.file_name());
            let Ok(program) = read(&link.join("program")) else { continue };
            if !Build::parse_any_cpu(&program)
                .is_ok_and(|program| twin::differences(&made, &program).is_empty())
            {
                continue;
            }
            let list = String::from_utf8(read(&link.join("packages"))?).map_err(io::Error::other)?;
            let files = list.lines().filter_map(|line| line.strip_prefix("packagefile ")?.split_once('='));
            let (mut archives, mut total) = (Vec::new(), 0);
            for (path, file) in files {
                let archive = read(Path::new(file))?;
                total += archive.len();
                if total > ARCHIVE_BYTES_MAX {
                    return Err(io::ErrorKind::FileTooLarge.into());
                }
                archives.push((path, archive));
            }
            let packages: Vec<_> = archives.iter().map(|(path, archive)| Package { path, archive }).collect();
            // The command `go` writes the final id into the program after the link.
            let program = twin::with_build_id_of(&made, &program).unwrap_or(program);
            return link_map::add(&program, read(&link.join("whole")).ok().as_deref(), &packages)
                .map(Some)
                .map_err(io::Error::other);
        }
        Ok(None)
    }
}
