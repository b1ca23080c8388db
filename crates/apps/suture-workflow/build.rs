//! Lists the shipped recipes, which become a part of the program.

use std::fmt::Write as _;
use std::path::Path;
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
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("recipes.rs"), format!("&[{list}]"))?)
}
