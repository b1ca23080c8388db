//! Pages of metrics.

use suture_fleet_api::signal::Reading;

use crate::rig::{complains, counts, next, sampler, serve};

fn page(good: u32, bad: u32) -> String {
    let failed = if bad > 0 { format!("http_requests_total{{code=\"503\"}} {bad}\n") } else { String::new() };
    format!(
        "# TYPE http_requests counter\nhttp_requests_total{{code=\"200\"}} {good}\n{failed}\
         http_request_duration_seconds_bucket{{le=\"+Inf\"}} {}\n\
         http_request_duration_seconds_bucket{{le=\"0.1\"}} {good} # {{trace=\"a\"}} 0.05\n# EOF\n",
        good + bad
    )
}

#[test]
fn counters_give_their_growth_also_after_a_reset_and_an_empty_page() {
    let url = serve(vec![page(1000, 0), page(1010, 2), page(5, 3), String::new(), page(12, 4)]);
    let mut sampler = sampler(&format!("preset = 'http'\nurl = '{url}'"));
    let first = next(&mut sampler);
    assert_eq!((&first["errors"], &first["rejections"]), (&counts(12, 2), &counts(12, 0)));
    assert_eq!(first["latency"], Reading::Histogram { edges: vec![0.1], counts: vec![10, 2] });
    assert!(matches!(first["throughput"], Reading::Gauge(rate) if rate > 0.0));
    complains(&mut sampler, "no matching series");
    assert_eq!(next(&mut sampler)["errors"], counts(8, 1));
}

#[test]
fn selectors_match_whole_labels() {
    let url =
        serve(vec!["q{a=\"x\\\"},\",} 1 1700000000\r\nq { a=\"xy\", b=\"ü\" } 2e0\nq 4\nq_more 8\n".into()]);
    for (selector, sum) in
        [("q", 7.0), (r#"q{a="x\"},"}"#, 1.0), (r#"q{a=~"x."}"#, 2.0), (r#"q{a!="",b!~"ü"}"#, 1.0)]
    {
        let readings = next(&mut sampler(&format!("name = 'q'\nurl = '{url}'\ngauge = '{selector}'")));
        assert_eq!(readings["q"], Reading::Gauge(sum), "{selector}");
    }
}

#[test]
fn histograms_with_other_buckets_add_up_at_shared_edges() {
    let page = |n: u32| {
        let buckets = [("a", "2", 1), ("a", "10", 2), ("a", "+Inf", 3), ("b", "10.0", 4), ("b", "+Inf", 4)];
        buckets
            .map(|(path, le, count)| format!("h_bucket{{p=\"{path}\",le=\"{le}\"}} {}\n", n * count))
            .concat()
    };
    let mut sampler =
        sampler(&format!("name = 'h'\nhistogram = 'h'\nurl = '{}'", serve(vec![page(1), page(2)])));
    assert_eq!(next(&mut sampler)["h"], Reading::Histogram { edges: vec![10.0], counts: vec![6, 1] });
}

#[test]
fn a_page_that_could_hide_errors_is_a_problem() {
    for (page, why) in [
        ("http_requests_total{status=\"500\"} 1", "no label `code`"),
        ("http_requests_total{code=\"500\"} NaN", "not a finite number"),
        ("\nhttp_requests_total{code=\"5", "line 2"),
        (&"#".repeat(17 << 20), "16 MiB"),
    ] {
        complains(&mut sampler(&format!("preset = 'http'\nurl = '{}'", serve(vec![page.into()]))), why);
    }
}
