//! Signs the `reproduced` statement: the local build definition, and the identical deltas.

use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value, json};
use suture_trust::{Digest, KeyId, Kind, Role, Signer, Statement, Subject};

use super::Request;
use super::outcome::{Outcome, Reproduction};
use super::rebuild::Built;
use crate::Failure;
use crate::trust::{signing, statement_file};

/// A statement that was signed.
#[derive(Serialize)]
pub struct Signed {
    role: Role,
    key: KeyId,
    /// SHA-256 of the statement.
    pub(super) id: Digest,
    /// Where it was added.
    pub statements: String,
}

/// Refuses a role that can't sign `reproduced`.
pub(super) fn check_role(role: Role) -> Result<(), Failure> {
    if Kind::Reproduced.roles().contains(&role) {
        return Ok(());
    }
    Err(Failure::usage(format!("the role {role} can't sign `{}`", Kind::Reproduced))
        .why("it would not count")
        .help("give --role builder or --role reviewer"))
}

/// Signs a statement for each build with identical deltas, and appends it to the statements file.
pub(super) fn sign(
    request: &Request<'_>,
    bundle: &[u8],
    built: &[Built],
    signer: &dyn Signer,
) -> Result<Vec<Signed>, Failure> {
    let name = request.file.file_name().map(|name| name.to_string_lossy().into_owned());
    let subject = Subject { name: name.unwrap_or_default(), digest: Digest::of(bundle) };
    let now = Timestamp::now();
    let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
    let is_same = |outcome: &&Outcome| outcome.state == Reproduction::Same;
    let mut envelopes = Vec::new();
    for built in built.iter().filter(|built| built.outcomes.iter().any(|outcome| is_same(&outcome))) {
        let same = built.outcomes.iter().filter(is_same);
        let products: Vec<Value> =
            same.map(|outcome| json!({"name": outcome.name, "digest": {"sha256": outcome.id}})).collect();
        let fields = Map::from_iter([
            ("signedOn".to_owned(), json!(now)),
            ("role".to_owned(), json!(request.role)),
            ("buildDefinition".to_owned(), Value::Object(built.origin.build_definition())),
            ("products".to_owned(), Value::Array(products)),
        ]);
        let statement = Statement::from_fields(vec![subject.clone()], Kind::Reproduced, fields, now)
            .map_err(|error| Failure::unexpected("the statement can't be made").why(&error))?;
        envelopes.push(signing::sign(&statement, signer)?);
    }
    let path = request.statements.map_or_else(|| statement_file::beside(request.file), Into::into);
    statement_file::append(&path, &envelopes)?;
    let entries = envelopes.iter().map(|envelope| Signed {
        role: request.role,
        key: signer.public_key().id(),
        id: Digest::of(&envelope.payload),
        statements: path.display().to_string(),
    });
    Ok(entries.collect())
}
