//! Markdown as a page.

use minijinja::{Value, context};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

use suture_text::page::clean;

use super::Paper;

/// The values of `page.html`.
pub(super) fn page(markdown: &str, paper: Paper, title: &str) -> Value {
    let kind = match paper {
        Paper::Dossier => "Dossier",
        Paper::Runbook => "Runbook",
    };
    context! { body => Value::from_safe_string(body(markdown)), kind, title => clean(title) }
}

fn body(markdown: &str) -> String {
    let events = Parser::new_ext(markdown, Options::ENABLE_TABLES).filter_map(harmless);
    let mut body = String::with_capacity(markdown.len() * 2);
    html::push_html(&mut body, events);
    body
}

/// Turns raw HTML into text and drops link and image tags. This is a second defence: neither
/// templates nor escaped values should produce any.
fn harmless(event: Event<'_>) -> Option<Event<'_>> {
    match event {
        Event::Html(text) | Event::InlineHtml(text) => Some(Event::Text(text)),
        Event::Start(Tag::Link { .. } | Tag::Image { .. }) | Event::End(TagEnd::Link | TagEnd::Image) => None,
        event => Some(event),
    }
}
