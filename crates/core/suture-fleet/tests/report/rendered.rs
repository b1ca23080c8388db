//! Reports as Markdown and HTML.

use jiff::Timestamp;
use pulldown_cmark::{Options, Parser};
use suture_fleet::report::{html, markdown, plots, report};
use suture_fleet_api::act::Steering;
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_rollout::{Event, Plan, Request};

use crate::fleet::{Fleet, bad_patch, plan};

#[test]
fn a_rollback() {
    insta::assert_snapshot!(markdown(&bad_patch().report(), Some("my report")));
}

#[test]
fn foreign_text_stays_text() {
    const TEXT: &str = "<script>&lt; ![a](b) | `c` *d* \\\n# \x1b";
    const SHOWN: &str = "&lt;script&gt;&amp;lt; ![a](b) | `c` *d* \\\\u{a}# \\u{1b}";
    let mut fleet = Fleet::started(plan(), 2);
    fleet.join(TEXT);
    fleet.run(3);
    fleet.ask(Steering::Abort, Request::Abort, TEXT);
    let mut report = fleet.report();
    (report.name, report.title) = (TEXT.to_owned(), TEXT.to_owned());
    let mut converted = String::new();
    pulldown_cmark::html::push_html(
        &mut converted,
        Parser::new_ext(&markdown(&report, None), Options::ENABLE_TABLES),
    );
    for page in [converted, html(&report)] {
        assert!(page.matches(SHOWN).count() > 5 && !page.replace(SHOWN, "").contains("script"), "{page}");
    }
}

#[test]
fn five_thousand_nodes_stay_readable() {
    let mut fleet = Fleet::started(Plan { max_unavailable: 500, ..plan() }, 5000);
    fleet.ask(Steering::Skip("web-999".to_owned()), Request::Skip("web-999".to_owned()), "in repair");
    fleet.run(28);
    let report = fleet.report();
    let (text, page) = (markdown(&report, None), html(&report));
    assert!(text.lines().count() < 150 && text.contains("runs on 4,999 of 5,000 nodes"), "{text}");
    assert!(
        text.contains("--- |\n| web-999 | skipped |") && text.contains("| the rollout completed |"),
        "{text}"
    );
    assert_eq!(page.matches("<tr><td>web-").count(), 5000);
    assert!(page.contains("<summary>4,960 more rows</summary>"));
    assert_eq!(plots(&report).iter().filter(|plot| plot.svg.len() < 40_000).count(), 2);
}

#[test]
fn a_cut_or_altered_log_gives_a_report_with_a_warning() {
    let log = bad_patch().log;
    assert!(report("other", &log, false).is_none());
    for index in 2..log.len() {
        let mut logs = vec![log.clone(); 5];
        logs[0].truncate(index);
        logs[1].remove(index);
        logs[2][index..].reverse();
        logs[3][index].at = Timestamp::MAX;
        logs[4][index].record =
            Record::Rollout("fix".to_owned(), RolloutRecord::Event(Event::RollbackStarted(usize::MAX)));
        for log in logs {
            assert!(html(&report("fix", &log, false).unwrap()).contains("were not checked"));
        }
    }
}
