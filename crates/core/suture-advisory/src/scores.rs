//! Public severity: CVSS base metrics and their scores.
//!
//! Environmental and temporal metrics are specific to one deployment and date. They stay in the
//! case.

use suture_case::model::Vectors;
use suture_case::severity::{Scored, VectorV3, VectorV4};

/// The base metrics of v3.1 and v3.0, in the order of section 6.
const BASE_V3: [&str; 8] = ["AV", "AC", "PR", "UI", "S", "C", "I", "A"];
/// The base metrics of v4.0, in the order of its section 7, which parsers require.
const BASE_V4: [&str; 11] = ["AV", "AC", "AT", "PR", "UI", "VC", "VI", "VA", "SC", "SI", "SA"];

/// The vectors with nothing but base metrics.
pub fn base(vectors: &Vectors) -> Vectors {
    Vectors {
        cvss_v3: vectors.cvss_v3.as_ref().and_then(base_v3),
        cvss_v4: vectors.cvss_v4.as_ref().and_then(base_v4),
    }
}

/// The score of the v3 base metrics.
pub fn v3(vectors: &Vectors) -> Option<Scored> {
    vectors.cvss_v3.as_ref().and_then(base_v3).map(|vector| vector.scored())
}

/// The score of the v4.0 base metrics.
pub fn v4(vectors: &Vectors) -> Option<Scored> {
    vectors.cvss_v4.as_ref().and_then(base_v4).map(|vector| vector.scored())
}

fn base_v3(vector: &VectorV3) -> Option<VectorV3> {
    only(&BASE_V3, &vector.to_string()).parse().ok()
}

fn base_v4(vector: &VectorV4) -> Option<VectorV4> {
    only(&BASE_V4, &vector.to_string()).parse().ok()
}

/// `vector` with its version and no other metrics than these; it has them in their order.
fn only(metrics: &[&str], vector: &str) -> String {
    let is_kept =
        |part: &&str| part.split_once(':').is_some_and(|(name, _)| name == "CVSS" || metrics.contains(&name));
    vector.split('/').filter(is_kept).collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_base_metrics_are_published() {
        let vectors = Vectors {
            cvss_v3: "CVSS:3.1/S:U/AV:N/AC:L/PR:L/UI:N/C:H/I:H/A:H/E:F/MAV:L".parse().ok(),
            cvss_v4: "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N/E:U/MAV:P".parse().ok(),
        };
        assert!(vectors.cvss_v3.is_some() && vectors.cvss_v4.is_some());
        let (v3, v4) = (v3(&vectors).unwrap(), v4(&vectors).unwrap());
        assert_eq!(
            (v3.vector.as_str(), v3.score_tenths),
            ("CVSS:3.1/AV:N/AC:L/PR:L/UI:N/S:U/C:H/I:H/A:H", 88)
        );
        assert_eq!(v4.vector, "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N");
        assert_eq!(v4.score_tenths, 93);
    }

    #[test]
    fn metrics_that_are_not_defined_or_in_small_letters_say_the_same_in_public() {
        let of = |v3: &str, v4: &str| Vectors { cvss_v3: v3.parse().ok(), cvss_v4: v4.parse().ok() };
        let typed = of(
            "cvss:3.0/av:n/ac:l/pr:l/ui:n/s:u/c:h/i:h/a:h/e:x/mav:x/",
            " CVSS:4.0/av:n/ac:l/at:n/pr:n/ui:n/vc:h/vi:h/va:h/sc:n/si:n/sa:n/e:x/s:x/u:amber ",
        );
        let written = of(
            "CVSS:3.0/AV:N/AC:L/PR:L/UI:N/S:U/C:H/I:H/A:H",
            "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N",
        );
        assert!(written.cvss_v3.is_some() && written.cvss_v4.is_some());
        assert_eq!(base(&typed), written);
    }
}
