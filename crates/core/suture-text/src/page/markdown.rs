//! Shows a page of the manual in a terminal.

use std::mem::take;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::{INDENT, Look, Page, Tone, paint};

/// The section with this heading, and its subsections. An empty `heading` means all.
pub fn section<'a>(markdown: &'a str, heading: &str) -> &'a str {
    if heading.is_empty() {
        return markdown;
    }
    let mut headings = Parser::new(markdown).into_offset_iter().filter_map(|(event, range)| match event {
        Event::Start(Tag::Heading { level, .. }) => Some((level, range)),
        _ => None,
    });
    let found = headings.find(|(_, range)| markdown[range.clone()].trim_start_matches('#').trim() == heading);
    let Some((level, found)) = found else { return "" };
    let next = headings.find(|(next_level, _)| *next_level <= level);
    &markdown[found.start..next.map_or(markdown.len(), |(_, range)| range.start)]
}

/// Wraps prose, indents examples, and turns each row of a table into a paragraph. `remark` may give a
/// text for the target of a link, which then follows the link in parentheses.
pub fn rendered(markdown: &str, look: Look, remark: &dyn Fn(&str) -> Option<String>) -> String {
    let mut writer = Writer {
        page: Page::new(look),
        words: String::new(),
        mark: String::new(),
        lists: Vec::new(),
        head: Vec::new(),
        cells: Vec::new(),
    };
    let mut link = None;
    for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        match event {
            Event::Text(text) | Event::InlineHtml(text) => writer.words += &text,
            Event::Code(code) => writer.words.extend(["`", &code, "`"]),
            Event::SoftBreak | Event::HardBreak => writer.words.push(' '),
            Event::Start(Tag::Link { dest_url, .. }) => link = remark(&dest_url),
            Event::End(TagEnd::Link) => writer.words.extend(link.take().map(|remark| format!(" ({remark})"))),
            Event::Start(tag) => writer.start(&tag),
            Event::End(tag) => writer.end(tag),
            _ => {}
        }
    }
    writer.page.finish()
}

struct Writer {
    page: Page,
    /// The text of the current block.
    words: String,
    /// The bullet or number that the next paragraph begins with.
    mark: String,
    /// The open lists, each with its next number.
    lists: Vec<Option<u64>>,
    head: Vec<String>,
    cells: Vec<String>,
}

impl Writer {
    fn start(&mut self, tag: &Tag<'_>) {
        if matches!(tag, Tag::Paragraph | Tag::CodeBlock(_) | Tag::Table(_) | Tag::List(_)) {
            self.paragraph();
            if self.lists.is_empty() {
                self.page.gap();
            }
        }
        match (tag, self.lists.last_mut()) {
            (Tag::List(first), _) => self.lists.push(*first),
            (Tag::Item, Some(Some(number))) => {
                self.mark = format!("{number}.");
                *number += 1;
            }
            (Tag::Item, _) => self.mark = '-'.into(),
            _ => {}
        }
    }

    fn end(&mut self, tag: TagEnd) {
        match tag {
            TagEnd::Heading(_) => self.page.heading(&take(&mut self.words)),
            TagEnd::Paragraph | TagEnd::Item => self.paragraph(),
            TagEnd::List(_) => _ = self.lists.pop(),
            TagEnd::CodeBlock => {
                for line in take(&mut self.words).lines() {
                    self.page.line(&format!("{}{line}", " ".repeat(2 * INDENT)));
                }
            }
            TagEnd::TableCell => self.cells.push(take(&mut self.words)),
            TagEnd::TableHead => self.head = take(&mut self.cells),
            TagEnd::TableRow => self.row(),
            _ => {}
        }
    }

    fn paragraph(&mut self) {
        if !self.words.is_empty() {
            let depth = self.lists.len() + usize::from(!self.lists.is_empty() && self.mark.is_empty());
            self.page.prose(INDENT * depth, &take(&mut self.mark), Tone::Plain, &take(&mut self.words));
        }
    }

    /// The first cell, and below it the others with the names of their columns.
    fn row(&mut self) {
        let cells = take(&mut self.cells);
        let mut cells = self.head.iter().zip(&cells).filter(|(_, cell)| !cell.is_empty());
        let Some((_, first)) = cells.next() else { return };
        if first.chars().count() < 60 {
            self.page.line(&format!(
                "{}{}",
                " ".repeat(INDENT),
                paint(self.page.look(), first, Tone::Strong)
            ));
        } else {
            self.page.prose(INDENT, "", Tone::Plain, first);
        }
        for (column, cell) in cells {
            let mark = if self.head.len() > 2 { format!("{column}:") } else { String::new() };
            self.page.prose(3 * INDENT, &mark, Tone::Faint, cell);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "# Title\n\nSee [that](b.md) and\n[this](c.md), `x`.\n\n1. one\n   - inner\n2. two\n\n\
        ## Keys\n\n```toml\n# a = 1\n```\n\n| key | is | usual |\n| - | - | - |\n| `a` | a number | 1 |\n\n## End\n";

    #[test]
    fn every_kind_of_block_is_plain_text() {
        let remark = |link: &str| (link == "b.md").then(|| "help b".to_owned());
        assert_eq!(
            rendered(PAGE, Look::default(), &remark),
            "Title\n\nSee that (help b) and this, `x`.\n\n  1. one\n    - inner\n  2. two\n\nKeys\n\n    # a = 1\n\n  \
             `a`\n      is: a number\n      usual: 1\n\nEnd\n"
        );
    }

    #[test]
    fn a_section_ends_at_a_heading_and_not_at_a_comment() {
        let keys = section(PAGE, "Keys");
        assert!(keys.starts_with("## Keys") && keys.ends_with("| 1 |\n\n"), "{keys}");
        assert_eq!((section(PAGE, ""), section(PAGE, "Other")), (PAGE, ""));
        assert_eq!(section(PAGE, "Title"), PAGE, "a section has its subsections");
    }
}
