//! An operator's credentials in the header `Authorization`.

use base64::prelude::{BASE64_STANDARD, Engine};
use suture_fleet_api::act::Credentials;

/// The value of the header.
#[expect(clippy::missing_panics_doc, reason = "every act can be written as JSON")]
pub fn authorization(credentials: &Credentials) -> String {
    match credentials {
        Credentials::Token(secret) => format!("Bearer {}", secret.trim()),
        Credentials::Login(act) => {
            format!(
                "Login {}",
                BASE64_STANDARD.encode(serde_json::to_vec(act).expect("all keys are strings"))
            )
        }
    }
}

/// The credentials in a value of the header, or `None` if it is malformed.
pub fn credentials(authorization: &str) -> Option<Credentials> {
    let (scheme, value) = authorization.trim().split_once(' ')?;
    match scheme.to_ascii_lowercase().as_str() {
        "bearer" => Some(Credentials::Token(value.trim().to_owned())),
        "login" => {
            serde_json::from_slice(&BASE64_STANDARD.decode(value.trim()).ok()?).ok().map(Credentials::Login)
        }
        _ => None,
    }
}
