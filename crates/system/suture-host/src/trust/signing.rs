//! Signs statements.

use suture_trust::{Envelope, IN_TOTO, Signer, Statement};

use crate::Failure;

/// Signs a statement after checking that verifiers can parse it.
pub fn sign(statement: &Statement, signer: &dyn Signer) -> Result<Envelope, Failure> {
    let payload = statement.to_json();
    Statement::parse(&payload).map_err(|error| {
        Failure::usage("that can't be said")
            .why(&error)
            .help("change the words, or the file with the predicate")
    })?;
    Envelope::sign(IN_TOTO, payload, signer)
        .map_err(|error| Failure::unexpected("nothing was signed").why(&error))
}
