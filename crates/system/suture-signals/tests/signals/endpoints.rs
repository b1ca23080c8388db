//! Pages of metrics.

use jiff::Timestamp;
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
fn the_first_failures_after_a_restart_count() {
    let url = serve(vec![page(1000, 2), page(5, 0), page(6, 3)]);
    assert_eq!(next(&mut sampler(&format!("preset = 'http'\nurl = '{url}'")))["errors"], counts(4, 3));
}

#[test]
fn selectors_match_whole_labels() {
    let url = serve(vec!["q{a=\"x\\\"},\",} 1\r\nq { a=\"xy\", b=\"ü\" } 2e0\nq 4\nq_more 8\n".into()]);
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
        ("http_requests_total{code=\"200\"} 1 1700000000000", "s old"),
        ("http_requests_total{code=\"200\"} 1 1700000000.5\n# EOF", "s old"),
        ("http_requests_total{code=\"200\"} 1 9700000000000", "s ahead"),
        ("\nhttp_requests_total{code=\"5", "line 2"),
        (&"#".repeat(17 << 20), "16 MiB"),
    ] {
        complains(&mut sampler(&format!("preset = 'http'\nurl = '{}'", serve(vec![page.into()]))), why);
    }
}

#[test]
fn failures_that_a_wrong_name_or_label_would_hide_are_missing() {
    let jobs = |more: &[&str]| {
        let url = serve(more.iter().map(|more| format!("jobs_total 9\n{more}")).collect());
        sampler(&format!(
            "name = 'x'\nurl = '{url}'\ncounter = 'jobs_total'\nbad = 'failed_total{{cause=\"io\"}}'"
        ))
    };
    complains(&mut jobs(&["failed_total{reason=\"io\"} 4"]), "failed_total has no label `cause`");
    complains(
        &mut jobs(&["failures_total{cause=\"io\"} 4\n# TYPE failed_jobs counter"]),
        "no metric failed_total",
    );
    for pages in [
        &["failed_total{cause=\"other\"} 4"][..],
        &["# TYPE failed_total counter"],
        &["# TYPE failed counter\n# EOF"],
        &["failed_total{cause=\"io\"} 4", ""],
    ] {
        assert_eq!(next(&mut jobs(pages))["x"], counts(0, 0), "{pages:?}");
    }
}

#[test]
fn a_sample_with_a_timestamp_counts_once_and_for_its_own_time() {
    let now = Timestamp::now().as_second();
    // Milliseconds, and the seconds of OpenMetrics.
    for unit in ["000", ".0"] {
        let read = |key: &str| {
            let pages = [(0, 20), (0, 20), (100, 10), (100, 10), (400, 0)];
            let url = serve(pages.map(|(value, age)| format!("n {value} {}{unit}", now - age)).into());
            let mut sampler = sampler(&format!("name = 'x'\nurl = '{url}'\n{key}"));
            [(); 2].map(|()| next(&mut sampler).remove("x").unwrap())
        };
        assert_eq!(read("counter = 'n'"), [10.0, 30.0].map(Reading::Gauge));
        assert_eq!(read("gauge = 'n'"), [0.0, 100.0].map(Reading::Gauge));
        assert_eq!(read("counter = 'n'\nbad = 'n'"), [counts(100, 100), counts(300, 300)]);
    }
}

#[test]
fn the_counters_of_workers_that_answer_in_turn_are_missing() {
    let url = serve((0..20).map(|turn| page([65_000, 40_000][turn % 2], 0)).collect());
    complains(&mut sampler(&format!("preset = 'http'\nurl = '{url}'")), "falls again and again");
}
