//! The text form of a function, with one step in each line, and the check that a function is well formed.

use std::fmt::{self, Display};

use crate::step::{place, word};
use crate::{Action, Body, Id, Models, Place, Step};

/// Reads and verifies the steps of a function. `symbol` gives the id of a name.
pub fn parse<'d>(
    text: &'d str,
    models: &'d Models,
    mut symbol: impl FnMut(&'d str) -> Id,
) -> Result<Body<'d>, String> {
    let lines: Vec<_> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let (mut steps, mut next) = (Vec::new(), Vec::new());
    for (at, line) in lines.iter().enumerate() {
        let mistake = |what: &str| format!("step {at}, `{line}`: {what}");
        let line = line.strip_prefix(&format!("{at}:")).unwrap_or(line);
        let (line, targets) = line.split_once("->").map_or((line, None), |(own, to)| (own, Some(to)));
        let (results, operands) = line.split_once(" = ").unwrap_or(("", line));
        let writes = results.split_whitespace().map(place).collect::<Option<_>>();
        let mut step =
            Step { writes: writes.ok_or_else(|| mistake("a result is no place"))?, ..Step::default() };
        for token in operands.split_whitespace() {
            read(&mut step, token, &mut symbol)
                .ok_or_else(|| mistake(&format!("`{token}` is no operand")))?;
        }
        let targets: Option<Vec<_>> = match targets {
            Some(all) => all.split_whitespace().map(|to| to.parse().ok()).collect(),
            None => Some(Vec::from_iter((step.action != Action::Return).then_some(at + 1))),
        };
        let targets = targets.filter(|all| all.iter().all(|to| *to < lines.len()));
        next.push(targets.ok_or_else(|| mistake("it leads to no step"))?);
        steps.push(step);
    }
    let body = Body::new(steps, next, 0, models);
    verify(&body).map(|()| body)
}

fn read<'d>(step: &mut Step<'d>, token: &'d str, symbol: &mut impl FnMut(&'d str) -> Id) -> Option<()> {
    let pair = |mark: char| token.split_once(mark).and_then(|(first, rest)| Some((place(first)?, rest)));
    match token.split_at_checked(1)? {
        ("@", name) => step.symbol = Some((symbol(name), name)),
        ("#", number) => step.number = number.parse().ok()?,
        ("&", offset) => step.address = Some(offset.parse().ok()?),
        ("^", distance) => step.shift = Some(distance.parse().ok()?),
        ("*", index) => step.index = Some(place(index)?),
        _ if let Some((base, offset)) = pair('+') => step.pointer = Some((base, offset.parse().ok()?)),
        _ if let Some((argument, slot)) = pair(':') => step.loans.push((argument, place(slot)?)),
        _ if let Some((argument, slot)) = pair('?') => step.containers.push((argument, place(slot))),
        _ if let Some(action) = word(token) => step.action = action,
        _ if let Some(operator) = word(token) => step.operator = Some(operator),
        _ => step.reads.push(place(token)?),
    }
    Some(())
}

/// Checks what the rules assume of each step.
pub fn verify(body: &Body<'_>) -> Result<(), String> {
    for (at, (step, next)) in body.steps.iter().zip(&body.next).enumerate() {
        let mistake = match step.action {
            _ if next.contains(&0) => "it leads to the entry",
            Action::Copy if step.pointer.is_some() => "a copy has a pointer",
            Action::FrameAddress if step.address.is_none() => "it takes no address",
            Action::Return if !next.is_empty() => "a return has a successor",
            Action::Call if step.symbol.is_none() && step.reads.is_empty() => "it calls nothing",
            Action::Call => continue,
            _ if !step.loans.is_empty() || !step.containers.is_empty() => "only a call has arguments",
            _ => continue,
        };
        return Err(format!("step {at}: {mistake}"));
    }
    Ok(())
}

impl Display for Body<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (step, next)) in self.steps.iter().zip(&self.next).enumerate() {
            let mut words: Vec<_> = step.writes.iter().map(Place::to_string).collect();
            words.push(format!("{}{:?}", if words.is_empty() { "" } else { "= " }, step.action));
            words.extend(step.operator.map(|operator| format!("{operator:?}")));
            words.extend(step.symbol.map(|(_, name)| format!("@{}", name.replace(' ', "·"))));
            words.extend(step.reads.iter().map(Place::to_string));
            words.extend(step.pointer.map(|(base, offset)| format!("{base}+{offset}")));
            words.extend(step.index.map(|index| format!("*{index}")));
            let numbers =
                [("#", Some(step.number).filter(|own| *own != 0)), ("&", step.address), ("^", step.shift)];
            words.extend(numbers.iter().filter_map(|(mark, number)| Some(format!("{mark}{}", (*number)?))));
            words.extend(step.loans.iter().map(|(argument, slot)| format!("{argument}:{slot}")));
            let slot = |slot: &Option<Place>| slot.map_or_default(|own| own.to_string());
            words.extend(step.containers.iter().map(|(argument, own)| format!("{argument}?{}", slot(own))));
            if step.action != Action::Return && *next != [at + 1] {
                words.extend(["->".to_owned()].into_iter().chain(next.iter().map(usize::to_string)));
            }
            writeln!(f, "{at}: {}", words.join(" "))?;
        }
        Ok(())
    }
}
