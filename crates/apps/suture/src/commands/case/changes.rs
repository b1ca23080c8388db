//! Applies options and prompted answers to a case, and describes the changes for the timeline.

use suture_case::Case;
use suture_case::model::Declaration;
use suture_case::values::{List, Moment};
use suture_host::Failure;
use suture_host::cases::changes::Changes;

use crate::args::case::ChangeArgs;

/// Rejects a detection time in the future, which would postpone every due date.
pub(super) fn reject_future(detected: Moment, now: Moment) -> Result<Moment, String> {
    if detected <= now { Ok(detected) } else { Err(format!("{detected} is still to come: it is {now}")) }
}

/// Refuses two different answers to the same question.
fn refuse_contradictions(args: &ChangeArgs) -> Result<(), Failure> {
    let refused = |question: &str| {
        Failure::usage(format!("`{question}` is answered twice, and not in the same way"))
            .help("nothing was written; give one answer")
    };
    let answers: Vec<_> = args.answers.iter().map(|choice| (choice.input, choice.answer)).collect();
    twice(&answers).map_or(Ok(()), |input| Err(refused(&format!("--answer {input}"))))?;
    let axes: Vec<_> = args.axes.iter().map(|choice| (choice.axis, &choice.judged)).collect();
    twice(&axes).map_or(Ok(()), |axis| Err(refused(&format!("--axis {}", axis.name()))))?;
    let roles: Vec<_> = args.roles.iter().map(|choice| (choice.role, &choice.person)).collect();
    twice(&roles).map_or(Ok(()), |role| Err(refused(&format!("--role {}", role.name()))))
}

/// Returns the first key that has two different values.
fn twice<K: Copy + PartialEq, V: PartialEq>(pairs: &[(K, V)]) -> Option<K> {
    let differs = |(at, (key, value)): (usize, &(K, V))| {
        pairs[..at].iter().any(|(other, was)| other == key && was != value).then_some(*key)
    };
    pairs.iter().enumerate().find_map(differs)
}

/// Changes a case, and notes each change.
pub(super) struct Editor<'a>(pub(super) &'a mut Changes);

impl Editor<'_> {
    /// Writes the given options into `case`.
    pub(super) fn apply(&mut self, args: &ChangeArgs, case: &mut Case, now: Moment) -> Result<(), Failure> {
        refuse_contradictions(args)?;
        if let Some(detected) = args.detected {
            reject_future(detected, now).map_err(|why| {
                Failure::usage("the detection time is invalid")
                    .why(&why)
                    .help("set the time, or the clock, right")
            })?;
        }
        self.set(&mut case.title, args.title.as_ref(), "title");
        self.set(&mut case.program.name, args.program.as_ref(), "program");
        self.set(&mut case.detected, args.detected.as_ref(), "time of detection");
        self.set(&mut case.tlp, args.tlp.as_ref(), "TLP label");
        self.set_some(&mut case.embargo_until, args.embargo_until.as_ref(), "embargo");
        self.set_some(&mut case.toggle, args.toggle.as_ref(), "switch that turns it off");
        if args.no_toggle && case.toggle.take().is_some() {
            self.0.note("no switch turns it off".to_owned());
        }
        self.set_some(&mut case.severity.cvss_v3, args.cvss_v3.as_ref(), "CVSS v3.1 vector");
        self.set_some(&mut case.severity.cvss_v4, args.cvss_v4.as_ref(), "CVSS v4.0 vector");
        self.add(&mut case.ids, &args.ids, "id")?;
        self.add(&mut case.program.affected, &args.affected, "affected version")?;
        self.add(&mut case.program.fixed, &args.fixed, "fixed version")?;
        for choice in &args.answers {
            if case.inputs.get(choice.input) != Some(choice.answer) {
                let set = case.inputs.set(choice.input, choice.answer);
                set.map_err(|why| Failure::usage("an answer is invalid").why(&why))?;
                self.0.note(format!("answered {}: {}", choice.input, choice.answer));
            }
        }
        for choice in &args.axes {
            if case.axes.get(choice.axis) != Some(&choice.judged) {
                case.axes.set(choice.axis, choice.judged.clone());
                self.0.note(format!("judged {}: {}", choice.axis.name(), choice.judged.impact.name()));
            }
        }
        if let Some(choice) = &args.class {
            let declared = Declaration { declared: choice.class, reason: choice.reason.clone() };
            if case.class.as_ref() != Some(&declared) {
                case.class = Some(declared);
                self.0.note(format!("declared {}", choice.class.name()));
            }
        }
        self.assign(args, case);
        Ok(())
    }

    fn assign(&mut self, args: &ChangeArgs, case: &mut Case) {
        for choice in &args.roles {
            self.0.assign(case, choice.role, choice.person.clone());
        }
    }

    fn set<T: Clone + PartialEq>(&mut self, field: &mut T, value: Option<&T>, what: &str) {
        if let Some(value) = value.filter(|value| *value != field) {
            *field = value.clone();
            self.0.note(format!("set the {what}"));
        }
    }

    fn set_some<T: Clone + PartialEq>(&mut self, field: &mut Option<T>, value: Option<&T>, what: &str) {
        if let Some(value) = value.filter(|value| field.as_ref() != Some(*value)) {
            *field = Some(value.clone());
            self.0.note(format!("set the {what}"));
        }
    }

    fn add<T: Clone + PartialEq + std::fmt::Display, const MAX: usize>(
        &mut self,
        field: &mut List<T, MAX>,
        values: &[T],
        what: &str,
    ) -> Result<(), Failure> {
        let mut items = field.to_vec();
        for value in values {
            if !items.contains(value) {
                items.push(value.clone());
                self.0.note(format!("added the {what} {value}"));
            }
        }
        *field = List::new(items)
            .map_err(|why| Failure::usage(format!("too many of one kind: {what}")).why(&why))?;
        Ok(())
    }
}
