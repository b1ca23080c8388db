//! Gates in a snapshot of the server. The log has only their plan file, so the snapshot has no more.
//!
//! [`Gates::save`] keeps what they have measured.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Gates;
use crate::gates::plan_file::PlanFile;

impl Serialize for Gates {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.file.text.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Gates {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let file = PlanFile::parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)?;
        Ok(Self::new(&file))
    }
}
