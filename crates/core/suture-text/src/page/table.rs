//! Aligned tables that shrink or wrap to fit a narrow terminal.

use super::{INDENT, Page, Tone, clean, paint, wrap};

/// The alignment and truncation of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Column {
    /// Left, as wide as its widest cell.
    Left,
    /// Right, as wide as its widest cell.
    Right,
    /// Left; a name, cut in the middle where the line would not fit.
    Name,
    /// Left; a path, cut at its beginning where the line would not fit.
    Path,
    /// Left, close to the column before: a unit, an arrow.
    Unit,
    /// Right, close to the column before.
    After,
}

/// A cell: its text, cleaned when it is shown, and its tone.
pub type Cell = (String, Tone);

/// A name is not cut shorter than this.
const NAME_WIDTH_MIN: usize = 12;

/// Writes `rows`, each with one cell for each of `columns`.
pub(super) fn write(page: &mut Page, columns: &[Column], rows: Vec<Vec<Cell>>) {
    let rows: Vec<Vec<Cell>> = rows
        .into_iter()
        .map(|row| row.into_iter().map(|(cell, tone)| (clean(&cell), tone)).collect())
        .collect();
    let widths = widths(page.look().width, columns, &rows);
    if let Some(limit) = page.look().width.filter(|limit| total(columns, &widths) > *limit) {
        for row in &rows {
            fold(page, columns, row, &widths, limit);
        }
        return;
    }
    for row in &rows {
        let mut line = String::new();
        for (((cell, tone), column), width) in row.iter().zip(columns).zip(&widths) {
            if *width == 0 {
                continue;
            }
            let cell = shortened(cell, *width, *column);
            let space = " ".repeat(width - cell.chars().count());
            let painted = paint(page.look(), &cell, *tone);
            line += &" ".repeat(column.gap());
            line.extend(if column.is_right() { [space, painted] } else { [painted, space] });
        }
        page.line(&line);
    }
}

/// Writes a row that is too wide, continuing on indented lines.
fn fold(page: &mut Page, columns: &[Column], row: &[Cell], widths: &[usize], limit: usize) {
    let (mut line, mut used) = (String::new(), 0);
    for (((cell, tone), column), width) in row.iter().zip(columns).zip(widths) {
        if cell.is_empty() {
            continue;
        }
        let cell = shortened(cell, *width, *column);
        let len = cell.chars().count();
        if used > 0 && used + column.gap() + len > limit {
            page.line(&line);
            (line, used) = (" ".repeat(INDENT), INDENT);
        }
        let margin = used + column.gap();
        // A cell that is longer than a line is wrapped at its words; a word is never cut, so that
        // it can be copied.
        let mut parts = wrap(&cell, limit.saturating_sub(margin).max(1)).into_iter();
        let first = parts.next().unwrap_or_default();
        line += &" ".repeat(column.gap());
        line += &paint(page.look(), &first, *tone);
        used = margin + first.chars().count();
        for part in parts {
            page.line(&line);
            line = " ".repeat(margin) + &paint(page.look(), &part, *tone);
            used = margin + part.chars().count();
        }
    }
    page.line(&line);
}

impl Column {
    /// Spaces before the column.
    fn gap(self) -> usize {
        match self {
            Self::Left | Self::Right | Self::Name | Self::Path => INDENT,
            Self::Unit | Self::After => 1,
        }
    }

    fn can_shrink(self) -> bool {
        matches!(self, Self::Name | Self::Path)
    }

    fn is_right(self) -> bool {
        matches!(self, Self::Right | Self::After)
    }
}

fn widths(limit: Option<usize>, columns: &[Column], rows: &[Vec<Cell>]) -> Vec<usize> {
    let cell_width = |row: &Vec<Cell>, at: usize| row.get(at).map_or(0, |(cell, _)| cell.chars().count());
    let mut widths: Vec<usize> =
        (0..columns.len()).map(|at| rows.iter().map(|row| cell_width(row, at)).max().unwrap_or(0)).collect();
    let Some(limit) = limit else { return widths };
    let mut excess = total(columns, &widths).saturating_sub(limit);
    while excess > 0 {
        let names = widths.iter_mut().zip(columns).filter(|(_, column)| column.can_shrink());
        let Some((widest, _)) = names.max_by_key(|(width, _)| **width).filter(|(w, _)| **w > NAME_WIDTH_MIN)
        else {
            break;
        };
        *widest -= 1;
        excess -= 1;
    }
    widths
}

/// How long a line is that has a cell in each column.
fn total(columns: &[Column], widths: &[usize]) -> usize {
    let shown = widths.iter().zip(columns).filter(|(width, _)| **width > 0);
    shown.map(|(width, column)| column.gap() + width).sum()
}

fn shortened(cell: &str, width: usize, column: Column) -> String {
    let len = cell.chars().count();
    if len <= width {
        return cell.to_owned();
    }
    let head = if column == Column::Path { 0 } else { (width - 1) / 2 };
    let tail = width - 1 - head;
    cell.chars().take(head).chain(['…']).chain(cell.chars().skip(len - tail)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::page::Look;

    fn shown(width: Option<usize>) -> String {
        let mut text = Page::new(Look { width, colour: false });
        let cell = |text: &str| (text.to_owned(), Tone::Plain);
        let rows = vec![
            vec![cell("core::ptr::drop_in_place<Connection>"), cell(""), cell("8")],
            vec![cell("main"), cell(""), cell("1,024")],
        ];
        write(&mut text, &[Column::Name, Column::Left, Column::Right], rows);
        text.finish()
    }

    #[test]
    fn columns_line_up_and_empty_ones_vanish() {
        assert_eq!(
            shown(None),
            "  core::ptr::drop_in_place<Connection>      8\n  main                                  1,024\n"
        );
    }

    #[test]
    fn name_columns_shrink() {
        assert_eq!(shown(Some(30)), "  core::ptr:…onnection>      8\n  main                   1,024\n");
    }

    #[test]
    fn rows_that_do_not_fit_take_several_lines() {
        let cell = |text: &str| (text.to_owned(), Tone::Plain);
        let columns = [Column::Left, Column::Name, Column::Left, Column::Left];
        let row = || {
            vec![
                cell("2026-10-30"),
                cell("a-name-that-is-long"),
                cell("refused"),
                cell("its key has expired"),
            ]
        };
        for limit in 20..80 {
            let mut text = Page::new(Look { width: Some(limit), colour: false });
            write(&mut text, &columns, vec![row(), row()]);
            let text = text.finish();
            assert!(text.lines().all(|line| line.chars().count() <= limit), "{limit}:\n{text}");
            let words: Vec<&str> = text.split_whitespace().collect();
            assert!(words.windows(2).any(|pair| pair == ["has", "expired"]), "{limit}:\n{text}");
        }
        let mut text = Page::new(Look { width: Some(40), colour: false });
        write(&mut text, &columns, vec![row()]);
        assert_eq!(text.finish(), "  2026-10-30  a-nam…s-long  refused\n    its key has expired\n");
    }
}
