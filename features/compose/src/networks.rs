//! `networks` and `network_mode`.

use crate::node::Node;
use crate::project::Project;
use std::collections::BTreeSet;

pub(crate) fn translate(project: &Project<'_>, service: &Node) -> Vec<String> {
    // Containers on one network reach all ports of each other, with or without `expose`.
    service.get("expose").inspect(|node| node.skip());
    if let Some(node) = service.get("network_mode") {
        match node.as_text().unwrap_or_default() {
            "" => {}
            "bridge" | "default" => return Vec::new(),
            "host" => {
                node.differs(
                    "Regrow sets `PORT` to a free port. If the program reads it, set the group's `host_port`.",
                );
                return vec!["host".to_owned()];
            }
            _ => node.lose(
                "The container joins the project's network instead, with direct access to the outside. \
                 If it must be isolated or use a VPN, remove its group.",
            ),
        }
    }
    if let Some(services) =
        project.root.get("services").filter(|_| project.services.len() > 1 && project.input.node.is_none())
    {
        services.differs(
            "On other nodes, a name reaches only a group with a `check`, and only its `port` unless the cluster has a private \
             network. Otherwise give the groups the same node in `placement.nodes`.",
        );
    }
    let listed = service.names("networks");
    let mut names = Vec::new();
    for (key, node) in &listed {
        // Opening the map gives each of its settings a note of its own.
        node.entries();
        names.push(project.docker_name("networks", key, "bridge"));
    }
    if listed.is_empty() {
        names.push(project.docker_name("networks", "default", "bridge"));
    }
    // A spec asks for Docker's default network by naming none.
    if names == ["bridge"] { Vec::new() } else { names }
}

/// The names by which other containers have reached a service, apart from the name of its group.
pub(crate) fn aliases<'a>(project: &Project<'a>, group: &str, service: &'a Node) -> BTreeSet<&'a str> {
    let names = ["container_name", "hostname"].into_iter().filter_map(|key| service.get(key));
    let names = names.inspect(|node| {
        node.differs("This is only an alias in the networks. The container's own name and host name are Regrow's.");
    });
    let listed = service.names("networks").into_iter().flat_map(|(_, network)| network.list("aliases"));
    let linked = project.services.iter().flat_map(|(_, other)| links(other)).filter(|(to, ..)| *to == service.key);
    let all = names.chain(listed).filter_map(Node::as_text).chain(linked.map(|(_, alias, _)| alias));
    let all = all.chain([service.key.as_str()]);
    all.filter(|name| !name.is_empty() && *name != group).collect()
}

/// The entries of `links`: the service, and the name by which this one calls it.
pub(crate) fn links(service: &Node) -> impl Iterator<Item = (&str, &str, &Node)> {
    service.list("links").iter().filter_map(|node| {
        let text = node.as_text()?;
        let (other, alias) = text.split_once(':').unwrap_or((text, text));
        Some((other, alias, node))
    })
}
