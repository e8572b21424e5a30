//! A short or empty list is more often a fault than intended.
//!
//! A guard holds the whole set while only the services that it guards change. When another service changes, the set is rendered
//! with the guarded ones as they were: one app that is down must not freeze the others in its load balancer.

use super::Step;
use crate::template::inputs;
use crate::template::set::{Failure, RenderedSet, keeping, render_with, world};
use regrow_model::observed::{Inputs, Rendered, Stage};
use regrow_model::plan::Rule;
use regrow_model::{Name, Plan};
use regrow_render::TemplateData;
use regrow_render::reads::Reads;
use std::sync::Arc;

impl Step<'_> {
    /// Whether every service has as many healthy endpoints as `guard.min` asks for.
    pub(super) fn enough(&self, inputs: &Inputs, plan: &mut Plan) -> bool {
        let thin = self.template.spec.guard.min.iter().find_map(|(service, min)| {
            let healthy = inputs::healthy(self.view, service);
            (healthy < *min).then(|| format!("service/{service} has {healthy} healthy endpoints, guard.min is {min}"))
        });
        let Some(reason) = thin.filter(|_| self.kept_services().is_empty()) else { return true };
        self.guarded(inputs, &reason, plan);
        false
    }

    /// Whether no service that the good set holds endpoints of would become empty.
    pub(super) fn may_be_loaded(&self, set: &RenderedSet, plan: &mut Plan) -> bool {
        if !self.template.spec.guard.refuse_empty {
            return true;
        }
        let Some(loaded) = &self.status.loaded else { return true };
        let emptied = set.inputs.healthy.iter().find_map(|(service, healthy)| {
            let had = loaded.inputs.healthy.get(service).copied().unwrap_or(0);
            (*healthy == 0 && had > 0).then(|| {
                format!("service/{service} has no healthy endpoint left of {had}, and guard.refuse_empty is set")
            })
        });
        let Some(reason) = emptied else { return true };
        self.guarded(&set.inputs, &reason, plan);
        false
    }

    /// Renders the set, with the guarded services as they were if another one has changed.
    pub(super) fn rendered(&self) -> Result<RenderedSet, Box<Failure>> {
        let kept = self.kept_services();
        let Some(Rendered { inputs: loaded, .. }) = self.status.loaded.as_ref().filter(|_| !kept.is_empty()) else {
            let world = self.world.get_or_init(|| Arc::new(world(self.view, self.node)));
            return render_with(world, self.view, self.template, self.folders);
        };
        let keep = |world: TemplateData, service: &Name| keeping(world, self.view, service, loaded.services[service]);
        let world = Arc::new(kept.iter().fold(world(self.view, self.node), keep));
        let mut set = render_with(&world, self.view, self.template, self.folders)?;
        // So the guard goes on holding them, and a drain goes on waiting.
        kept.iter().for_each(|service| inputs::keep_service(&mut set.inputs, loaded, service));
        Ok(set)
    }

    /// The services of the loaded set that a guard holds, if another service of it has changed.
    fn kept_services(&self) -> Vec<Name> {
        let Some(Rendered { inputs: loaded, .. }) = &self.status.loaded else { return Vec::new() };
        let now = inputs::current(self.view, self.template, &Reads::of(loaded), Some(loaded), self.folders);
        let guard = &self.template.spec.guard;
        let is_guarded = |service: &&Name| {
            let [healthy, had] = [&now, loaded].map(|inputs| inputs.healthy.get(*service).copied().unwrap_or(0));
            guard.min.get(*service).is_some_and(|min| healthy < *min) || guard.refuse_empty && healthy == 0 && had > 0
        };
        let (guarded, others): (Vec<&Name>, Vec<&Name>) = loaded.services.keys().partition(is_guarded);
        let has_changed = others.iter().any(|service| !inputs::is_same_service(loaded, &now, service));
        // A `guard.min` that is new has no earlier list to keep.
        let is_known = |service: &Name| loaded.services.contains_key(service);
        if has_changed && guard.min.keys().all(is_known) { guarded.into_iter().cloned().collect() } else { Vec::new() }
    }

    /// Holds. Before the first set there is nothing to guard, only something to wait for: no problem, no event.
    fn guarded(&self, inputs: &Inputs, reason: &str, plan: &mut Plan) {
        self.hold(Rule::Guard, reason, None, plan);
        if self.status.written.is_some() {
            self.refuse(Stage::Guard, reason, inputs.clone(), None, plan);
        }
    }
}
