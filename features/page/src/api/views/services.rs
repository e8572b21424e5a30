//! Services with their health, and the templates that read them.

use super::Sources;
use crate::api::layout::Content;
use crate::api::widgets::{Tone, age, badge, empty, link, sentence, state, table};
use maud::{Html, html};
use regrow_control::status::{ServiceStatus, TemplateStatus};
use regrow_model::observed::EndpointState;
use regrow_model::registry::Health;

pub(super) fn view(from: Sources<'_>) -> Content {
    let status = &from.snapshot.status;
    let services = if status.services.is_empty() {
        empty("The spec has no `services`.")
    } else {
        services(status.services.iter())
    };
    Content::new("Services", vec![services, templates(status.templates.iter())])
}

pub(super) fn services<'a>(all: impl Iterator<Item = &'a ServiceStatus>) -> Html {
    table(
        "Services",
        &["Service", "In rotation", "Endpoints"],
        html! {
            @for service in all {
                @let count = service.endpoints.len() + service.registered.len();
                @let tone = match (service.healthy, count) {
                    (_, 0) => Tone::Idle,
                    (0, _) => Tone::Bad,
                    (healthy, all) if healthy < all => Tone::Warning,
                    _ => Tone::Good,
                };
                tr {
                    th { (link("service", &service.name)) }
                    td { (badge(tone, &format!("{} of {}", service.healthy, count))) }
                    td.wrap {
                        @for endpoint in &service.endpoints {
                            @let tone = tone_of(endpoint.state);
                            a class={ "tile " (tone.class()) } href={ "/ui/instance/" (endpoint.instance) }
                                title={ (endpoint.instance) " at " (endpoint.address) } { (tone.sign()) }
                        }
                        @for endpoint in &service.registered {
                            @let tone = match endpoint.state {
                                Health::Passing => Tone::Good,
                                Health::Warning => Tone::Warning,
                                Health::Critical => Tone::Bad,
                            };
                            a class={ "tile " (tone.class()) } href={ "/ui/service/" (service.name) }
                                title={ (endpoint.id) " on " (endpoint.node) " at " (endpoint.address) } { (tone.sign()) }
                        }
                        @if let Some((it, why)) = service.registered.iter().find_map(|it| Some((it, it.reason.as_ref()?))) {
                            small.why { (it.id) " on " (it.node) ": " (why) }
                        }
                        @if let Some((id, why)) = service.endpoints.iter().find_map(|it| Some((&it.instance, it.reason.as_ref()?))) {
                            small.why { (id) ": " (why) }
                        }
                    }
                }
            }
        },
    )
}

pub(super) fn templates<'a>(all: impl Iterator<Item = &'a TemplateStatus>) -> Html {
    table(
        "Templates",
        &["Template", "Node", "State", "Age", "Files"],
        html! {
            @for template in all {
                tr {
                    th { (link("template", &template.name)) }
                    td { @if let Some(node) = &template.node { (link("node", node)) } }
                    td { (state(template.state.as_str())) @if let Some(why) = &template.problem { small.why { (sentence(why)) } } }
                    td { @if let Some(since) = template.since { (age(since)) } }
                    td { code { (template.digest.as_deref().unwrap_or_default()) } }
                }
            }
        },
    )
}

fn tone_of(state: EndpointState) -> Tone {
    match state {
        EndpointState::Passing => Tone::Good,
        EndpointState::Starting => Tone::Changing,
        EndpointState::Failing => Tone::Bad,
        EndpointState::Draining | EndpointState::Down => Tone::Idle,
    }
}
