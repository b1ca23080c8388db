//! Creates rollouts, and passes on the requests of operators that fit the whole fleet.

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::{BadInput, Conflict, Forbidden, NotFound};
use suture_fleet_api::act::Steering;
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_fleet_api::signal::Query;
use suture_gates::{Arms, Gates, PlanFile};
use suture_rollout::{Input, Phase, Plan, Refusal, Request, Rollout, Signed};

use super::{Bundle, Fleet};
use crate::limits::{check_name, check_size, require};

/// Says what keeps the bundle with this SHA-256 from being rolled out.
pub(super) type Missing<'a> = &'a mut dyn FnMut(&str, &Bundle) -> Vec<String>;

fn refused(refusal: &Refusal) -> ApiError {
    let kind = match refusal {
        Refusal::Plan(_) | Refusal::NoReason => BadInput,
        Refusal::UnknownNode(_) | Refusal::UnknownGate(_) => NotFound,
        Refusal::NotNow(_) | Refusal::Blocked(_) | Refusal::Superseded | Refusal::Replay(_) => Conflict,
    };
    kind.because(refusal.to_string())
}

impl Fleet {
    pub(super) fn find(&self, name: &str) -> Result<usize, ApiError> {
        let found = self.rollouts.iter().rposition(|rollout| rollout.name == name);
        found.ok_or_else(|| {
            NotFound.because(format!("there is no rollout {name:?}; `suture rollout list` lists them"))
        })
    }

    pub(super) fn create(
        &mut self,
        acted: Record,
        name: &str,
        bundle: &str,
        plan: &str,
    ) -> Result<(), ApiError> {
        check_name("the name of a rollout", name)?;
        require(self.find(name).is_err(), || {
            Conflict.because(format!("there is a rollout {name} already; choose another name"))
        })?;
        require(self.bundles.contains_key(bundle), || {
            NotFound.because("the server doesn't have the bundle; upload it")
        })?;
        let plan = self.read_plan(plan, bundle, None)?;
        Rollout::new(plan.clone(), self.facilities.zones.clone()).map_err(|refusal| refused(&refusal))?;
        let machines = self.nodes.by_name.values().filter(|machine| machine.exists());
        let nodes: Vec<_> = machines.map(|machine| machine.node.clone()).collect();
        for other in self.rollouts.iter().filter(|other| other.bundle() == bundle) {
            if let Some(node) =
                nodes.iter().find(|node| node.has(&plan.labels) && other.assigned(&node.name).is_some())
            {
                return Err(Conflict.because(format!(
                    "rollout {} has this bundle for {}; go on with that one, or roll it back first",
                    other.name, node.name
                )));
            }
        }
        let rollout = self.rollouts.len();
        self.record(acted);
        self.record(Record::Rollout(name.to_owned(), RolloutRecord::Created(Box::new(plan))));
        self.tell(rollout, Input::Lead(self.terms.current));
        for node in nodes {
            if self.rollouts[rollout].concerns(&node) {
                self.tell(rollout, Input::Join(node));
            }
        }
        Ok(())
    }

    fn read_plan(&self, text: &str, bundle: &str, parent: Option<String>) -> Result<Plan, ApiError> {
        let file = PlanFile::parse(text)
            .map_err(|error| BadInput.because(format!("the plan can't be used: {error}")))?;
        let needs = |is_there: bool, who: &str, key: &str| {
            require(is_there, || {
                BadInput.because(format!("{who} needs `{key}` in the server's settings; add it there"))
            })
        };
        needs(self.facilities.balancer || !file.drains(), "a plan that drains nodes", "[traffic]")?;
        let arms = Arms { stage: 0, canary: vec!["canary"], control: vec!["control"] };
        for (gate, query) in Gates::new(&file).queries(&arms) {
            let (is_there, key) = match query {
                Query::Prometheus(_) => (self.facilities.prometheus, "prometheus"),
                Query::Alerts(_) => (self.facilities.alertmanager, "alertmanager"),
            };
            needs(is_there, &format!("gate {gate}"), key)?;
        }
        let plan = file.plan(bundle, parent);
        check_size("the plan", &plan)?;
        Ok(plan)
    }

    pub(super) fn check_request(
        &self,
        rollout: usize,
        steering: &Steering,
        missing: Missing<'_>,
    ) -> Result<Request, ApiError> {
        let (bundle, phase) = (self.rollouts[rollout].bundle(), self.rollouts[rollout].state().phase());
        let index =
            |stage: usize| stage.checked_sub(1).ok_or_else(|| BadInput.because("stages count from 1"));
        Ok(match steering {
            Steering::Start if phase == Phase::Planned => {
                let missing = missing(bundle, &self.bundles[bundle]);
                require(missing.is_empty(), || {
                    Forbidden.because(format!(
                        "the policy doesn't let the bundle run; it needs: {}",
                        missing.join("; ")
                    ))
                })?;
                self.check_alone(rollout).map(|()| Request::Start)?
            }
            Steering::Start => Request::Start,
            Steering::Resume if phase.is_in_stage() => self.check_alone(rollout).map(|()| Request::Resume)?,
            Steering::Resume => Request::Resume,
            Steering::Pause => Request::Pause,
            Steering::Hold => Request::Hold,
            Steering::Abort => Request::Abort,
            Steering::Promote(stage) => Request::Promote(index(*stage)?),
            Steering::RollBack(stage) => Request::RollBack(index(*stage)?),
            Steering::Waive(gate) => Request::Waive(gate.clone()),
            Steering::Skip(node) => Request::Skip(node.clone()),
            Steering::Retry(node) => Request::Retry(node.clone()),
            Steering::Replace { parent, plan } => {
                Request::Replace(Box::new(self.read_plan(plan, bundle, Some(parent.clone()))?))
            }
        })
    }

    /// Two rollouts on one node would be judged for each other's faults. In one group, each would use
    /// up the whole limit.
    fn check_alone(&self, rollout: usize) -> Result<(), ApiError> {
        let own = &self.rollouts[rollout];
        for other in self.rollouts.iter().filter(|other| other.name != own.name) {
            let runs = other.state().phase().is_in_stage() && !other.state().is_paused();
            if runs && let Some(place) = own.shared_with(other) {
                let name = &other.name;
                return Err(
                    Conflict.because(format!("rollout {name} works on {place} too; let it end, or pause it"))
                );
            }
        }
        Ok(())
    }

    pub(super) fn steer(&mut self, acted: Record, rollout: usize, signed: Signed) -> Result<(), ApiError> {
        let (stage, starts) = (self.rollouts[rollout].state().stage(), signed.request == Request::Start);
        let events = self.step(rollout, Input::Request(signed)).map_err(|refusal| refused(&refusal))?;
        self.record(acted);
        self.record_events(rollout, stage, events);
        if starts {
            // The gates take their baseline before any node has the patch.
            self.judge(rollout);
        }
        Ok(())
    }
}
