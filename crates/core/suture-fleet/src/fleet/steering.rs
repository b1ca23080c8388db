//! Creates rollouts, and passes on the requests of operators that fit the whole fleet.

use crate::gates::{Arms, Gates, PlanFile};
use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::{BadInput, Conflict, Forbidden, NotFound};
use suture_fleet_api::act::{Act, Steering};
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_fleet_api::signal::Query;
use suture_rollout::{Input, Phase, Plan, Refusal, Request, Rollout, Signed};

use super::{Assessment, BundleSource, Fleet};
use crate::limits::{check_name, check_size, require};

fn refused(refusal: &Refusal) -> ApiError {
    let kind = match refusal {
        Refusal::Plan(_) | Refusal::NoReason => BadInput,
        Refusal::UnknownNode(_) | Refusal::UnknownGate(_) => NotFound,
        Refusal::NotNow(_)
        | Refusal::Blocked(_)
        | Refusal::Unsafe(_)
        | Refusal::Superseded
        | Refusal::Replay(_) => Conflict,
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
        after: Option<String>,
        source: &mut dyn BundleSource,
    ) -> Result<(), ApiError> {
        check_name("the name of a rollout", name)?;
        require(self.find(name).is_err(), || {
            Conflict.because(format!("there is a rollout {name} already; choose another name"))
        })?;
        require(self.bundles.contains_key(bundle), || {
            NotFound.because("the server doesn't have the bundle; upload it")
        })?;
        let assessment = source.assess(bundle, &self.bundles[bundle])?;
        let plan = Plan { after, ..self.read_plan(plan, bundle, &assessment, None)? };
        Rollout::new(plan.clone(), self.facilities.zones.clone()).map_err(|refusal| refused(&refusal))?;
        let machines = self.nodes.by_name.values().filter(|machine| machine.exists());
        let nodes: Vec<_> = machines
            .filter(|machine| machine.node.has(&plan.labels) && self.is_for(bundle, machine))
            .map(|machine| machine.node.name.as_str())
            .collect();
        for other in self.rollouts.iter().filter(|other| other.bundle() == bundle) {
            if let Some(node) = nodes.iter().find(|node| other.assigned(node).is_some()) {
                return Err(Conflict.because(format!(
                    "rollout {} has this bundle for {node}; continue that one, or roll it back first",
                    other.name
                )));
            }
        }
        self.check_floor(&assessment, &nodes, source)?;
        self.check_overlap(bundle, &nodes)?;
        let rollout = self.rollouts.len();
        self.record(acted);
        self.record(Record::Rollout(name.to_owned(), RolloutRecord::Created(Box::new(plan))));
        self.tell(rollout, Input::Lead(self.terms.current));
        self.enlist_all(rollout);
        Ok(())
    }

    fn read_plan(
        &self,
        text: &str,
        bundle: &str,
        assessment: &Assessment,
        parent: Option<String>,
    ) -> Result<Plan, ApiError> {
        let file = PlanFile::parse(text)
            .map_err(|error| BadInput.because(format!("the plan can't be used: {error}")))?
            .for_method(assessment.fix.method);
        let needs = |is_there: bool, who: &str, key: &str| {
            require(is_there, || {
                BadInput.because(format!("{who} needs `{key}` in the server's settings; add it there"))
            })
        };
        needs(self.facilities.balancer || !file.drains(), "a plan that drains nodes", "[traffic]")?;
        let arms = Arms { stage: 0, canary: vec!["canary"], control: vec!["control"], ..Arms::default() };
        for (gate, query) in Gates::new(&file).queries(&arms) {
            let (is_there, key) = match query {
                Query::Prometheus(_) => (self.facilities.prometheus, "prometheus"),
                Query::Alerts(_) => (self.facilities.alertmanager, "alertmanager"),
            };
            needs(is_there, &format!("gate {gate}"), key)?;
        }
        let mut plan = Plan { class: assessment.class, ..file.plan(bundle, parent) };
        let nodes = self.nodes.by_name.values().filter(|machine| {
            machine.exists() && machine.node.has(&plan.labels) && self.is_for(bundle, machine)
        });
        plan.max_unavailable = file.max_unavailable(nodes.count());
        assessment.mixing.check(&plan)?;
        check_size("the plan", &plan)?;
        Ok(plan)
    }

    pub(super) fn check_request(
        &self,
        rollout: usize,
        act: &Act,
        steering: &Steering,
        source: &mut dyn BundleSource,
    ) -> Result<Request, ApiError> {
        let (bundle, phase) = (self.rollouts[rollout].bundle(), self.rollouts[rollout].state().phase());
        let class = self.rollouts[rollout].state().plan().class;
        let index =
            |stage: usize| stage.checked_sub(1).ok_or_else(|| BadInput.because("stages count from 1"));
        Ok(match steering {
            Steering::Start if phase == Phase::Planned => {
                self.check_start(rollout, source).map(|()| Request::Start)?
            }
            Steering::Start => Request::Start,
            Steering::Resume if phase.is_in_stage() => self.check_alone(rollout).map(|()| Request::Resume)?,
            Steering::Resume => Request::Resume,
            Steering::Pause => Request::Pause,
            Steering::Hold => Request::Hold,
            Steering::Abort => Request::Abort,
            Steering::Promote(stage) => Request::Promote(index(*stage)?),
            Steering::RollBack(stage) => Request::RollBack(index(*stage)?),
            Steering::RollBackNow => Request::RollBackNow,
            Steering::Arm(terms) => {
                self.check_terms(rollout, act, terms, source).map(|()| Request::Arm(terms.at))?
            }
            Steering::Activate(terms) => {
                self.check_terms(rollout, act, terms, source).map(|()| Request::Activate(terms.at))?
            }
            Steering::CallOff => Request::CallOff,
            Steering::Waive(gate) => Request::Waive(gate.clone()),
            Steering::Skip(node) => Request::Skip(node.clone()),
            Steering::Retry(node) => Request::Retry(node.clone()),
            Steering::Rescue(nodes) if nodes.is_empty() => {
                return Err(BadInput.because("the rescue names no node; name those that are unhealthy"));
            }
            Steering::Rescue(nodes) => Request::Rescue(nodes.iter().cloned().collect()),
            Steering::Replace { parent, plan } => {
                let assessment = Assessment { class, ..source.assess(bundle, &self.bundles[bundle])? };
                let after = self.rollouts[rollout].state().plan().after.clone();
                Request::Replace(Box::new(Plan {
                    after,
                    ..self.read_plan(plan, bundle, &assessment, Some(parent.clone()))?
                }))
            }
        })
    }

    pub(super) fn check_start(&self, rollout: usize, source: &mut dyn BundleSource) -> Result<(), ApiError> {
        let Plan { bundle, class, .. } = self.rollouts[rollout].state().plan();
        let assessment = source.assess(bundle, &self.bundles[bundle])?;
        let missing = assessment.approvals.missing;
        require(missing.is_empty(), || {
            Forbidden
                .because(format!("the policy doesn't let the bundle run; it needs: {}", missing.join("; ")))
        })?;
        require(assessment.class <= *class, || {
            Conflict.because(format!(
                "the patch was planned as `{class}`, and is `{}` now; roll back, and plan it again",
                assessment.class
            ))
        })?;
        self.check_alone(rollout)
    }

    /// Two rollouts on one node would be judged for each other's faults. In one group, each would use
    /// up the whole limit.
    fn check_alone(&self, rollout: usize) -> Result<(), ApiError> {
        let own = &self.rollouts[rollout];
        let nodes: Vec<_> = own.state().targets().map(|member| member.node.name.as_str()).collect();
        self.check_overlap(own.bundle(), &nodes)?;
        for other in self.rollouts.iter().filter(|other| other.name != own.name) {
            if other.is_running()
                && let Some(place) = own.shared_with(other)
            {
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
        let (replaces, resumes) =
            (matches!(signed.request, Request::Replace(_)), signed.request == Request::Resume);
        let events = self.step(rollout, Input::Request(signed)).map_err(|refusal| refused(&refusal))?;
        self.record(acted);
        self.record_events(rollout, stage, events);
        if resumes && self.rollouts[rollout].is_judged(self.now) {
            self.rollouts[rollout].gates.acknowledge();
        }
        if replaces {
            self.enlist_all(rollout);
        }
        if starts {
            // The gates take their baseline before any node has the patch.
            self.judge(rollout);
        }
        Ok(())
    }
}
