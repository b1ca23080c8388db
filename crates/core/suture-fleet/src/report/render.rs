//! Writes a report as Markdown or HTML. Its sections hold plain text, which is escaped only here.

mod plot;
mod sections;

use suture_text::page::{clean, counted};

use crate::report::model::Report;
pub use plot::{Plot, plots};

/// Each document and plot has this comment, by which a later report knows that it may replace the file.
pub const MARK: &str = "<!-- suture report -->";
/// Of a longer table, Markdown leaves the rest out and HTML folds it away.
const ROWS_SHOWN: usize = 40;

enum Block {
    Heading(&'static str),
    Text(String),
    Warning(&'static str),
    /// The heads of the columns, and the rows.
    Table(Vec<&'static str>, Vec<Vec<String>>),
    Plot(Plot),
}

/// `CommonMark` with tables. With a `stem`, it shows the [`plots`] from the files that [`Plot::file`] names.
pub fn markdown(report: &Report, stem: Option<&str>) -> String {
    let blocks = sections::all(report).into_iter().filter_map(|block| {
        Some(match block {
            Block::Heading(words) => format!("## {words}"),
            Block::Text(text) => markdown_text(&text),
            Block::Warning(text) => format!("> **{text}**"),
            Block::Table(head, rows) => markdown_table(&head, &rows),
            Block::Plot(plot) => format!("![{}]({})", plot.title, url_path(&plot.file(stem?))),
        })
    });
    let body = blocks.collect::<Vec<_>>().join("\n\n");
    format!("# Report on rollout {}\n\n{body}\n\n{MARK}\n", markdown_text(&report.name))
}

/// One page that loads nothing and runs no script.
pub fn html(report: &Report) -> String {
    let blocks = sections::all(report).into_iter().map(|block| match block {
        Block::Heading(words) => element("h2", words),
        Block::Text(text) => element("p", &text),
        Block::Warning(text) => element("blockquote", text),
        Block::Table(head, rows) if rows.len() > ROWS_SHOWN => {
            let (shown, rest) = rows.split_at(ROWS_SHOWN);
            let summary = element("summary", &counted(rest.len(), "more row"));
            format!("{}\n<details>{summary}{}</details>", html_table(&head, shown), html_table(&head, rest))
        }
        Block::Table(head, rows) => html_table(&head, &rows),
        Block::Plot(plot) => {
            format!("<figure role=\"img\" aria-label=\"{}\">{}</figure>", plot.title, plot.svg)
        }
    });
    format!(
        include_str!("render/page.html"),
        mark = MARK,
        name = html_text(&report.name),
        style = include_str!("render/page.css"),
        body = blocks.collect::<Vec<_>>().join("\n")
    )
}

fn markdown_table(head: &[&str], rows: &[Vec<String>]) -> String {
    let line = |cells: Vec<String>| format!("| {} |", cells.join(" | "));
    let mut lines = vec![format!("| {} |", head.join(" | ")), line(vec!["---".to_owned(); head.len()])];
    lines.extend(
        rows.iter().take(ROWS_SHOWN).map(|row| line(row.iter().map(|cell| markdown_text(cell)).collect())),
    );
    if rows.len() > ROWS_SHOWN {
        lines.push(format!(
            "\nThe HTML and JSON reports have {}.",
            counted(rows.len() - ROWS_SHOWN, "more row")
        ));
    }
    lines.join("\n")
}

/// Escapes what has a meaning within a line. No line begins with foreign text.
fn markdown_text(text: &str) -> String {
    let escaped = |c| "\\`*_[]#|~$^".contains(c).then_some('\\').into_iter().chain([c]);
    html_text(text).chars().flat_map(escaped).collect()
}

fn url_path(file: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    file.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn html_table(head: &[&str], rows: &[Vec<String>]) -> String {
    let head: String = head.iter().map(|cell| element("th", cell)).collect();
    let rows: Vec<String> =
        rows.iter().map(|row| row.iter().map(|cell| element("td", cell)).collect()).collect();
    format!("<div><table><thead><tr>{head}</tr></thead>\n<tr>{}</tr></table></div>", rows.join("</tr>\n<tr>"))
}

fn element(tag: &str, text: &str) -> String {
    format!("<{tag}>{}</{tag}>", html_text(text))
}

fn html_text(text: &str) -> String {
    clean(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
