//! Other people's validators, as `scripts/foreign` installs them.

use std::path::Path;
use std::process::Command;

use suture_test_support::{foreign, pipe, python};

/// The errors that the BSI's CSAF validator finds in `documents` (one per line): schema and
/// mandatory tests.
pub(crate) fn csaf_errors(documents: &str) -> String {
    const PROGRAM: &str = "
import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
const lib = pathToFileURL(process.argv[2] + '/@secvisogram/csaf-validator-lib/')
const { default: validate } = await import(new URL('validateStrict.js', lib))
const { csaf_2_0_strict } = await import(new URL('schemaTests.js', lib))
const mandatory = Object.values(await import(new URL('mandatoryTests.js', lib)))
const tests = [csaf_2_0_strict, ...mandatory]
let count = 0
for (const line of readFileSync(0, 'utf8').split('\\n').filter(Boolean)) {
  const result = await validate(tests, JSON.parse(line))
  for (const test of result.tests.filter(test => !test.isValid)) {
    console.log(count + ': ' + test.name + ' ' + JSON.stringify(test.errors))
  }
  count += 1
}
console.log(count + ' documents, ' + (mandatory.length > 30 ? 'all tests' : 'tests are missing'))
";
    let modules = foreign("npm", &["@secvisogram/csaf-validator-lib@2.0.10"]);
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("csaf-{}.mjs", std::process::id()));
    std::fs::write(&program, PROGRAM).unwrap();
    pipe(Command::new("node").arg(program).arg(modules), documents)
}

/// Runs `check-jsonschema` on `documents` with one of the schemas beside this file, or panics with
/// what it finds.
pub(crate) fn check_schema(schema: &str, documents: &[String]) {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{schema}-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let files = (0..).zip(documents).map(|(number, document): (usize, _)| {
        let path = directory.join(format!("{number}.json"));
        std::fs::write(&path, document).unwrap();
        path
    });
    // Tests of the command line use this file too.
    let crates = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let schema = format!("{crates}/core/suture-advisory/tests/schema/{schema}.schema.json");
    let program = foreign("pypi", &["check-jsonschema==0.40.0"]).join("bin/check-jsonschema");
    pipe(Command::new(program).args(["--schemafile", &schema]).args(files), "");
    std::fs::remove_dir_all(directory).unwrap();
}

/// The output of the `OpenVEX` parser `vexipy` for `documents` (one per line).
pub(crate) fn vexipy(documents: &str) -> String {
    const PROGRAM: &str = "
import sys, vexipy
for line in filter(None, sys.stdin.read().split('\\n')):
    document = vexipy.Document.from_json(line)
    print(' '.join(str(statement.status.value) for statement in document.statements))
";
    pipe(Command::new(python(&["vexipy==0.3.0"])).args(["-c", PROGRAM]), documents)
}
