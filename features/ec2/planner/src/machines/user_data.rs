//! The script that makes a new machine a node.

use regrow_model::Name;
use regrow_model::machines::Machine;
use regrow_model::spec::{Join, MachineGroup, Package};
use regrow_text::Secret;
use regrow_text::shell::quoted;
use serde_json::{Map, Value, json};

/// The user data of a machine. It is the same each time, as a repeated launch needs it. `token`: its join token.
pub fn user_data(
    spec: &MachineGroup,
    group: &Name,
    name: &Name,
    machine: &Machine,
    token: Option<&Secret>,
) -> Option<String> {
    let Some(join) = &spec.join else { return spec.ec2.user_data.clone() };
    let mut script = "#!/bin/sh\nset -eu\nwork=$(mktemp -d)\n".to_owned();
    // The settings come first: the package starts an agent, which would otherwise create a store of its own.
    let settings = Value::Object(settings(join, group, name, machine));
    script +=
        &format!("mkdir -p /etc/regrow\nprintf '%s\\n' {} >/etc/regrow/agent.yaml\n", quoted(&format!("{settings:#}")));
    if let Some(package) = &join.package {
        script += &install(package);
    }
    if let Some(own) = &spec.ec2.user_data {
        // A first line that ends in a carriage return names no interpreter.
        let own = quoted(&own.replace("\r\n", "\n"));
        script += &format!("printf %s {own} >/etc/regrow/user-data\nchmod 700 /etc/regrow/user-data\n");
        script += &format!("REGROW_NODE={name} REGROW_GROUP={group} /etc/regrow/user-data\n");
    }
    if let Some(token) = token {
        let (token, wait) = (quoted(token.expose()), spec.boot_within.0.as_secs());
        script +=
            &format!("systemctl stop regrow\nREGROW_JOIN_TOKEN={token} regrow node join --no-service --wait {wait}s\n");
    }
    Some(script + "rm -r \"$work\"\nsystemctl enable regrow\nsystemctl restart --no-block regrow\n")
}

fn install(package: &Package) -> String {
    let (file, command) = match package.format() {
        Some("rpm") => ("\"$work/regrow.rpm\"", "rpm -U --replacepkgs"),
        _ => ("\"$work/regrow.deb\"", "dpkg --force-confold -i"),
    };
    let (url, sha256) = (quoted(&package.url), &package.sha256);
    // The network may not be up yet, and the system's own updates may hold the lock.
    format!(
        "retry() {{ tries=0; until \"$@\"; do tries=$((tries + 1)); [ $tries -lt 30 ] || exit 1; sleep 3; done; }}\n\
         retry curl -fsSL -o {file} {url}\n\
         echo {sha256} {file} | sha256sum -c\n\
         retry {command} {file}\n"
    )
}

fn settings(join: &Join, group: &Name, name: &Name, machine: &Machine) -> Map<String, Value> {
    let mut settings = Map::new();
    settings
        .extend([("http", "0.0.0.0:8500"), ("gossip", "0.0.0.0:7946")].map(|(key, at)| (key.to_owned(), at.into())));
    if join.is_by_token() {
        // The machine can vanish at any time.
        settings.extend([("etcd".to_owned(), json!("off")), ("jobs".to_owned(), json!(0))]);
    }
    settings.extend(join.settings.clone());
    let mut tags = vec![
        json!(format!("group={group}")),
        json!(format!("type={}", machine.pool.instance_type)),
        json!(format!("subnet={}", machine.pool.subnet)),
        json!(format!("market={}", machine.market)),
    ];
    match join.settings.get("tag") {
        Some(Value::Array(more)) => tags.extend(more.iter().cloned()),
        one => tags.extend(one.cloned()),
    }
    settings.insert("node".to_owned(), json!(name));
    settings.extend(join.store.iter().map(|urls| ("store".to_owned(), json!(urls.join(",")))));
    settings.insert("tag".to_owned(), tags.into());
    settings
}
