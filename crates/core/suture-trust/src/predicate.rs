//! Statement predicates: Suture's own, and those of SLSA and in-toto.
//!
//! An unknown field invalidates one of Suture's predicates, because it might be a condition.
//! Third-party predicates follow in-toto's parsing rules: unknown fields are kept and ignored.
//!
//! Only Suture's predicates must give the signing time and role. Suture adds `suture_signedOn` to
//! the others, named as SLSA requires of extensions.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::digest::Digest;
use crate::kind::{Kind, Role};
use crate::predicate_fields::{PredicateError, view};
use crate::summary::Summary;
use crate::text::{check_name, check_text, error_line};
use crate::unset::set;

/// Maximum number of tests in a result, and of products in a build.
const NAMES_MAX: usize = 10_000;
/// Extension field for the signing time of a third-party predicate.
const SIGNED_ON: &str = "suture_signedOn";

/// The claim that a statement makes.
#[derive(Debug, Clone, PartialEq)]
pub enum Predicate {
    /// [`Kind::Authored`].
    Authored(BasicPredicate),
    /// [`Kind::Built`].
    Built(Provenance),
    /// [`Kind::Reproduced`].
    Reproduced(Reproduction),
    /// [`Kind::Rehearsed`].
    Rehearsed(TestResult),
    /// [`Kind::Reviewed`].
    Reviewed(BasicPredicate),
    /// [`Kind::Approved`].
    Approved(BasicPredicate),
    /// [`Kind::Refused`].
    Refused(Refusal),
    /// [`Kind::Withdrawn`].
    Withdrawn(Withdrawal),
    /// [`Kind::Passed`].
    Passed(Summary),
    /// [`Kind::Committed`].
    Committed(Commitment),
    /// [`Kind::Laxer`].
    Laxer(Acceptance),
    /// [`Kind::Emergency`].
    Emergency(Emergency),
}

/// A predicate with only a time, a role and an optional comment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BasicPredicate {
    /// The signing time, by the signer's clock.
    pub signed_on: Timestamp,
    /// The role in which it was signed.
    pub role: Role,
    /// An optional comment.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub comment: String,
}

/// "It may not run."
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Refusal {
    /// The signing time, by the signer's clock.
    pub signed_on: Timestamp,
    /// The role in which it was signed.
    pub role: Role,
    /// The reason, which must not be empty.
    pub reason: String,
}

/// "The declared consensus class is right, although it is laxer than the computed one."
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Acceptance {
    /// The signing time, by the signer's clock.
    pub signed_on: Timestamp,
    /// The role in which it was signed.
    pub role: Role,
    /// The reason, which must not be empty.
    pub reason: String,
}

/// "There is an emergency."
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Emergency {
    /// The signing time, by the signer's clock. The emergency starts then.
    pub signed_on: Timestamp,
    /// The role in which it was signed.
    pub role: Role,
    /// The deadline for all deferred requirements.
    pub ends: Timestamp,
    /// The reason, which must not be empty.
    pub reason: String,
}

/// "My refusal no longer stands."
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Withdrawal {
    /// The signing time, by the signer's clock.
    pub signed_on: Timestamp,
    /// The role in which it was signed.
    pub role: Role,
    /// The refusal: SHA-256 of its statement, so that it is this one and no later one.
    pub refusal: Digest,
    /// An optional comment.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub comment: String,
}

/// "This is the digest of an advisory that will follow."
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Commitment {
    /// The signing time, by the signer's clock.
    pub signed_on: Timestamp,
    /// The role in which it was signed.
    pub role: Role,
    /// See [`crate::commit`].
    pub commitment: Digest,
}

/// "I built it again and the same came out."
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reproduction {
    /// The signing time, by the signer's clock.
    pub signed_on: Timestamp,
    /// The role in which it was signed.
    pub role: Role,
    /// From what and how: SLSA's `buildDefinition`.
    pub build_definition: Map<String, Value>,
    /// The artifacts that were reproduced identically.
    pub products: Vec<Product>,
}

/// Something that a build makes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Product {
    /// Its name in the bundle.
    pub name: String,
    /// Its digest.
    pub digest: Sha256Only,
}

/// in-toto's `DigestSet` with one digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sha256Only {
    /// The digest.
    pub sha256: Digest,
}

/// SLSA provenance v1, as it was received.
#[derive(Debug, Clone, PartialEq)]
pub struct Provenance {
    fields: Map<String, Value>,
    /// How it was built, a URI.
    pub build_type: String,
    /// URI of the builder.
    pub builder: String,
    /// When it was signed, or else when the build had ended.
    pub signed_on: Option<Timestamp>,
}

/// An in-toto test result v0.1, as it was received.
#[derive(Debug, Clone, PartialEq)]
pub struct TestResult {
    fields: Map<String, Value>,
    /// How it ended.
    pub result: Outcome,
    /// Names of tests that passed.
    pub passed: Vec<String>,
    /// Names of tests that passed with warnings.
    pub warned: Vec<String>,
    /// Names of tests that failed.
    pub failed: Vec<String>,
    /// When it was signed.
    pub signed_on: Option<Timestamp>,
}

impl TestResult {
    /// The field in which `suture rehearse` gives the longest stop of a process, in microseconds.
    pub const PAUSE: &str = "longestPauseMicroseconds";

    /// The one for the time for which a JVM was slower after the patch, in milliseconds.
    pub const WARM_UP: &str = "warmUpMilliseconds";

    /// The one for the evidence for the whole bundle: `verified`, `tested`, `applied` or `not-protected`.
    pub const EVIDENCE: &str = "evidence";

    /// The one for the vulnerabilities that a probe has shown to be closed.
    pub const PROBED: &str = "verifiedVulnerabilities";

    /// The one that is true if changed code has run only while a copy started.
    pub const STARTUP_ONLY: &str = "ranOnlyAtStartup";

    /// The evidence for the whole bundle. Earlier releases and other tools state none.
    pub fn evidence(&self) -> Option<&str> {
        self.fields.get(Self::EVIDENCE)?.as_str()
    }

    /// What it has shown.
    pub fn probed(&self) -> crate::Probed {
        let ids = self.fields.get(Self::PROBED).and_then(|ids| Deserialize::deserialize(ids).ok());
        let doubt = (self.fields.get(Self::STARTUP_ONLY) == Some(&Value::Bool(true)))
            .then(|| "changed code ran while a rehearsal's copy started, and not afterwards".to_owned());
        crate::Probed { ids: ids.unwrap_or_default(), doubt }
    }

    /// The warm-up, if the rehearsal has measured it.
    pub fn warm_up(&self) -> Option<std::time::Duration> {
        self.fields.get(Self::WARM_UP)?.as_u64().map(std::time::Duration::from_millis)
    }

    /// The longest stop, if the rehearsal has measured it.
    pub fn pause(&self) -> Option<std::time::Duration> {
        self.fields.get(Self::PAUSE)?.as_u64().map(std::time::Duration::from_micros)
    }
}

/// How tests ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Outcome {
    /// All well.
    Passed,
    /// Passed, with warnings.
    Warned,
    /// Failed.
    Failed,
}

impl Predicate {
    /// Reads a predicate of a kind.
    ///
    /// # Errors
    /// The first field that is wrong.
    pub fn read(kind: Kind, fields: Map<String, Value>) -> Result<Self, PredicateError> {
        let predicate = match kind {
            Kind::Authored => Self::Authored(own(fields)?),
            Kind::Built => Self::Built(Provenance::read(fields)?),
            Kind::Reproduced => Self::Reproduced(own(fields)?),
            Kind::Rehearsed => Self::Rehearsed(TestResult::read(fields)?),
            Kind::Reviewed => Self::Reviewed(own(fields)?),
            Kind::Approved => Self::Approved(own(fields)?),
            Kind::Refused => Self::Refused(own(fields)?),
            Kind::Withdrawn => Self::Withdrawn(own(fields)?),
            Kind::Passed => Self::Passed(Summary::read(fields)?),
            Kind::Committed => Self::Committed(own(fields)?),
            Kind::Laxer => Self::Laxer(own(fields)?),
            Kind::Emergency => Self::Emergency(own(fields)?),
        };
        predicate.check().map_err(PredicateError)?;
        Ok(predicate)
    }

    /// Returns the statement kind.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Authored(_) => Kind::Authored,
            Self::Built(_) => Kind::Built,
            Self::Reproduced(_) => Kind::Reproduced,
            Self::Rehearsed(_) => Kind::Rehearsed,
            Self::Reviewed(_) => Kind::Reviewed,
            Self::Approved(_) => Kind::Approved,
            Self::Refused(_) => Kind::Refused,
            Self::Withdrawn(_) => Kind::Withdrawn,
            Self::Passed(_) => Kind::Passed,
            Self::Committed(_) => Kind::Committed,
            Self::Laxer(_) => Kind::Laxer,
            Self::Emergency(_) => Kind::Emergency,
        }
    }

    /// When it was signed, as the signer says.
    pub fn signed_on(&self) -> Option<Timestamp> {
        match self {
            Self::Authored(said) | Self::Reviewed(said) | Self::Approved(said) => Some(said.signed_on),
            Self::Built(provenance) => provenance.signed_on,
            Self::Reproduced(reproduction) => Some(reproduction.signed_on),
            Self::Rehearsed(result) => result.signed_on,
            Self::Refused(refusal) => Some(refusal.signed_on),
            Self::Withdrawn(withdrawal) => Some(withdrawal.signed_on),
            Self::Passed(summary) => summary.time_verified(),
            Self::Committed(commitment) => Some(commitment.signed_on),
            Self::Laxer(acceptance) => Some(acceptance.signed_on),
            Self::Emergency(emergency) => Some(emergency.signed_on),
        }
    }

    /// Returns the signer's role. Third-party predicates have none.
    pub fn role(&self) -> Option<Role> {
        match self {
            Self::Authored(said) | Self::Reviewed(said) | Self::Approved(said) => Some(said.role),
            Self::Reproduced(reproduction) => Some(reproduction.role),
            Self::Refused(refusal) => Some(refusal.role),
            Self::Withdrawn(withdrawal) => Some(withdrawal.role),
            Self::Committed(commitment) => Some(commitment.role),
            Self::Laxer(acceptance) => Some(acceptance.role),
            Self::Emergency(emergency) => Some(emergency.role),
            Self::Built(_) | Self::Rehearsed(_) | Self::Passed(_) => None,
        }
    }

    /// Returns the comment or reason, which may be empty.
    pub fn words(&self) -> &str {
        match self {
            Self::Authored(said) | Self::Reviewed(said) | Self::Approved(said) => &said.comment,
            Self::Refused(refusal) => &refusal.reason,
            Self::Laxer(acceptance) => &acceptance.reason,
            Self::Emergency(emergency) => &emergency.reason,
            Self::Withdrawn(withdrawal) => &withdrawal.comment,
            Self::Built(_)
            | Self::Rehearsed(_)
            | Self::Passed(_)
            | Self::Reproduced(_)
            | Self::Committed(_) => "",
        }
    }

    /// As JSON.
    pub(crate) fn to_value(&self) -> Value {
        let value = match self {
            Self::Authored(said) | Self::Reviewed(said) | Self::Approved(said) => serde_json::to_value(said),
            Self::Built(provenance) => Ok(Value::Object(provenance.fields.clone())),
            Self::Reproduced(reproduction) => serde_json::to_value(reproduction),
            Self::Rehearsed(result) => Ok(Value::Object(result.fields.clone())),
            Self::Refused(refusal) => serde_json::to_value(refusal),
            Self::Withdrawn(withdrawal) => serde_json::to_value(withdrawal),
            Self::Passed(summary) => Ok(summary.to_value()),
            Self::Committed(commitment) => serde_json::to_value(commitment),
            Self::Laxer(acceptance) => serde_json::to_value(acceptance),
            Self::Emergency(emergency) => serde_json::to_value(emergency),
        };
        value.expect("names and values of these types are all JSON")
    }

    /// Checks the constraints that the types do not enforce.
    fn check(&self) -> Result<(), String> {
        check_text("comment", self.words())?;
        match self {
            Self::Refused(refusal) if refusal.reason.trim().is_empty() => {
                Err("`reason` is empty: a refusal says why".to_owned())
            }
            Self::Laxer(Acceptance { reason, .. }) | Self::Emergency(Emergency { reason, .. })
                if reason.trim().is_empty() =>
            {
                Err("`reason` is empty: a statement that relaxes rules needs a reason".to_owned())
            }
            Self::Emergency(emergency) if emergency.ends <= emergency.signed_on => {
                Err("`ends` is not after `signedOn`".to_owned())
            }
            Self::Reproduced(reproduction) => {
                check_count("products", reproduction.products.len())?;
                if reproduction.products.is_empty() {
                    return Err("`products` is empty: no reproduced file is listed".to_owned());
                }
                let build_type = reproduction.build_definition.get("buildType").and_then(Value::as_str);
                check_name("buildType", build_type.ok_or("`buildDefinition.buildType` is missing")?)?;
                reproduction.products.iter().try_for_each(|product| check_name("name", &product.name))
            }
            _ => Ok(()),
        }
    }
}

impl Provenance {
    /// Reads SLSA's fields.
    ///
    /// # Errors
    /// A required field is missing or of another type.
    pub fn read(fields: Map<String, Value>) -> Result<Self, PredicateError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Fields {
            build_definition: Definition,
            run_details: Details,
            #[serde(rename = "suture_signedOn")]
            signed_on: Option<Timestamp>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Definition {
            build_type: String,
            #[serde(rename = "externalParameters")]
            _external_parameters: Map<String, Value>,
        }
        #[derive(Deserialize)]
        struct Details {
            builder: Builder,
            #[serde(default)]
            metadata: Metadata,
        }
        #[derive(Deserialize)]
        struct Builder {
            id: String,
        }
        #[derive(Default, Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Metadata {
            finished_on: Option<Timestamp>,
        }
        let view: Fields = view(&fields)?;
        let (build_type, builder) = (view.build_definition.build_type, view.run_details.builder.id);
        check_name("buildDefinition.buildType", &build_type).map_err(PredicateError)?;
        check_name("runDetails.builder.id", &builder).map_err(PredicateError)?;
        let signed_on = view.signed_on.or(view.run_details.metadata.finished_on);
        Ok(Self { fields, build_type, builder, signed_on })
    }
}

impl TestResult {
    /// Reads in-toto's fields.
    ///
    /// # Errors
    /// A required field is missing or of another type, or the result contradicts the tests.
    pub fn read(fields: Map<String, Value>) -> Result<Self, PredicateError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Fields {
            result: Outcome,
            #[serde(rename = "configuration")]
            _configuration: Vec<Map<String, Value>>,
            #[serde(default)]
            passed_tests: Vec<String>,
            #[serde(default)]
            warned_tests: Vec<String>,
            #[serde(default)]
            failed_tests: Vec<String>,
            #[serde(rename = "suture_signedOn")]
            signed_on: Option<Timestamp>,
        }
        let view: Fields = view(&fields)?;
        for names in [&view.passed_tests, &view.warned_tests, &view.failed_tests] {
            check_count("tests", names.len()).map_err(PredicateError)?;
            let mut names = names.iter();
            names.try_for_each(|name| check_name("the name of a test", name)).map_err(PredicateError)?;
        }
        if view.result != Outcome::Failed && !view.failed_tests.is_empty() {
            return Err(PredicateError("`result` says that it passed, `failedTests` names some".to_owned()));
        }
        Ok(Self {
            fields,
            result: view.result,
            passed: view.passed_tests,
            warned: view.warned_tests,
            failed: view.failed_tests,
            signed_on: view.signed_on,
        })
    }
}

/// Adds the signing time to a third-party predicate. Suture's own have a field for it.
pub(crate) fn date(kind: Kind, fields: &mut Map<String, Value>, now: Timestamp) {
    let has_time = kind == Kind::Passed && set(fields).contains_key("timeVerified");
    if matches!(kind, Kind::Built | Kind::Rehearsed | Kind::Passed) && !has_time {
        fields.insert(SIGNED_ON.to_owned(), now.to_string().into());
    }
}

fn own<T: for<'de> Deserialize<'de>>(fields: Map<String, Value>) -> Result<T, PredicateError> {
    T::deserialize(Value::Object(fields)).map_err(|error| PredicateError(error_line(&error)))
}

fn check_count(what: &str, count: usize) -> Result<(), String> {
    if count > NAMES_MAX { Err(format!("{count} {what}; at most {NAMES_MAX} are read")) } else { Ok(()) }
}
