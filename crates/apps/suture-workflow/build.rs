//! Lists the shipped recipes and probes, which become a part of the program.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    const RECIPES: &str = "../../../recipes";
    println!("cargo::rerun-if-changed={RECIPES}");
    let mut files = Vec::new();
    for folder in fs::read_dir(RECIPES)? {
        files.extend(fs::read_dir(folder?.path()).into_iter().flatten().flatten().map(|entry| entry.path()));
    }
    files.retain(|file| {
        file.extension().is_some_and(|end| end == "toml") && !file.ends_with("rehearsal.toml")
    });
    files.sort();
    let mut list = String::new();
    for file in files {
        writeln!(list, "{:?},", fs::read_to_string(file)?)?;
    }
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("recipes.rs"), format!("&[{list}]"))?;

    let (top, mut packages, mut list) =
        (Path::new(RECIPES).join("go/tests"), vec![PathBuf::new()], String::new());
    while let Some(package) = packages.pop() {
        let names =
            fs::read_dir(top.join(&package)).into_iter().flatten().flatten().map(|entry| entry.file_name());
        packages.extend(names.map(|name| package.join(name)).collect::<std::collections::BTreeSet<_>>());
        if let Ok(source) = fs::read_to_string(top.join(&package).join("probes_test.go")) {
            writeln!(list, "{:?},", (package.to_string_lossy(), source))?;
        }
    }
    Ok(fs::write(out.join("probes.rs"), format!("&[{list}]"))?)
}
