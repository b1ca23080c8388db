//! Gives each crate of the build with the fix the hash and the folder that it had without it.
//!
//! Cargo hashes a crate's version and source into `-C metadata`, also for all that depend on it. That
//! changes each `TypeId` and each symbol. The version is in the path of each panic too. So the wrapper
//! of rustc notes both in the first build, and puts them back in the second.
//!
//! A crate is the same if it is in the same folder or has a compatible version. Cargo links at most one
//! such version, so no two crates of a program get one hash.

/// Which of the two builds runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pass {
    Old,
    New,
}

/// Reads the arguments of rustc. `folder` and `generated` are the directories as the program will name them.
const DESCRIBE: &str = r#"crate= kind= features= metadata= source= previous=
for argument; do
  case $previous:$argument in
    --crate-name:*) crate=$argument ;;
    --crate-type:*|--target:*|-C:opt-level=*|-C:panic=*) kind="$kind $argument" ;;
    --cfg:feature=*) features="$features $argument" ;;
    -C:metadata=*) metadata=${metadata:-${argument#metadata=}} ;;
    *:*.rs) source=${source:-$argument} ;;
  esac
  previous=$argument
done
root=${CARGO_MANIFEST_DIR-}
case $source in /*) ;; *) root=${root#"$PWD"} root=${root#/} ;; esac
folder=$root generated=${OUT_DIR-}
for argument; do
  case $previous:$argument in --remap-path-prefix:*|*:--remap-path-prefix=*)
    map=${argument#--remap-path-prefix=} from=${map%=*} to=${map##*=}
    case $root in "$from"*) folder=$to${root#"$from"} ;; esac
    case ${OUT_DIR-} in "$from"*) generated=$to${OUT_DIR#"$from"} ;; esac
  esac
  previous=$argument
done
case ${CARGO_PKG_VERSION_MAJOR-}.${CARGO_PKG_VERSION_MINOR-} in
  0.0) series=$CARGO_PKG_VERSION ;;
  0.*) series=0.$CARGO_PKG_VERSION_MINOR ;;
  *) series=${CARGO_PKG_VERSION_MAJOR-} ;;
esac
notes=$notes/${CARGO_PKG_NAME-}.$crate
"#;

const NOTE: &str = r#"if [ -n "$metadata" ] && mkdir -p "$notes"; then
  printf '%s\n' "$kind" "$series" "${CARGO_MANIFEST_DIR-}" "$features" "$folder" "$generated" > "$notes/$metadata"
fi
"#;

/// A crate can be built twice, for the program and for a build script. Then its features tell which it is.
const RESTORE: &str = r#"best=1 old_metadata=
for note in "$notes"/*; do
  [ -n "$metadata" ] && [ -f "$note" ] && [ ! -f "$notes/$metadata" ] || break
  { IFS= read -r its_kind; IFS= read -r its_series; IFS= read -r its_place; IFS= read -r its_features
    IFS= read -r its_folder; IFS= read -r its_generated; } < "$note"
  [ "$its_kind" = "$kind" ] || continue
  score=0
  [ "$its_place" != "${CARGO_MANIFEST_DIR-}" ] || score=4
  [ "$its_series" != "$series" ] || score=$((score + 2))
  [ "$its_features" != "$features" ] || score=$((score + 1))
  [ "$score" -le "$best" ] || best=$score old_metadata=${note##*/} old_folder=$its_folder old_generated=$its_generated
done
if [ -n "$old_metadata" ]; then
  for argument; do
    shift
    [ "$argument" != "metadata=$metadata" ] || argument=metadata=$old_metadata
    set -- "$@" "$argument"
  done
  [ -z "$root" ] || [ -z "$old_folder" ] || [ "$folder" = "$old_folder" ] || set -- "$@" "--remap-path-prefix=$root=$old_folder"
  [ -z "$generated" ] || [ -z "$old_generated" ] || set -- "$@" "--remap-path-prefix=$OUT_DIR=$old_generated"
fi
"#;

/// Shell lines for the beginning of cargo's wrapper. `directory` is for their notes, as a word for the shell.
pub(crate) fn lines(directory: &str, pass: Pass) -> String {
    let act = if pass == Pass::Old { NOTE } else { RESTORE };
    format!("notes={directory}\n{DESCRIBE}{act}")
}
