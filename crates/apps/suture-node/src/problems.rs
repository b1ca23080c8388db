//! Problems that keep the agent from working. The status lists them, and each is logged once.

/// At most one problem for each subject.
#[derive(Default)]
pub(crate) struct Problems(Vec<(&'static str, String)>);

impl Problems {
    pub(crate) fn has(&self, subject: &str) -> bool {
        self.0.iter().any(|(known, _)| *known == subject)
    }

    pub(crate) fn texts(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(_, problem)| problem.clone())
    }

    pub(crate) fn set(&mut self, subject: &'static str, problem: Option<String>) {
        let old = self.0.iter().position(|(known, _)| *known == subject).map(|at| self.0.remove(at).1);
        if let Some(problem) = problem {
            if old.as_ref() != Some(&problem) {
                tracing::warn!("{problem}");
            }
            self.0.push((subject, problem));
        }
    }
}
