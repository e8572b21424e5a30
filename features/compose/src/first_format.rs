//! Files of the first format, which has the services at the top.
//!
//! Source: Docker's "Compose file versions and upgrading", from version 1 to 2.x.

use serde_json::{Map, Value, json};

/// The same in today's format. Other documents stay as they are.
pub(crate) fn upgrade(document: Value) -> Value {
    let Value::Object(entries) = document else { return document };
    let is_service = |(key, value): (&String, &Value)| {
        !key.starts_with("x-") && ["image", "build"].into_iter().any(|key| value.get(key).is_some())
    };
    if entries.contains_key("services") || !entries.iter().any(is_service) {
        return Value::Object(entries);
    }
    let (mut top, mut services) = (Map::new(), Map::new());
    for (key, mut value) in entries {
        match value.as_object_mut().filter(|_| !key.starts_with("x-")) {
            Some(service) => {
                upgrade_service(service, &mut top);
                services.insert(key, value);
            }
            None => _ = top.insert(key, value),
        }
    }
    top.insert("services".to_owned(), services.into());
    Value::Object(top)
}

fn upgrade_service(service: &mut Map<String, Value>, top: &mut Map<String, Value>) {
    for (old, new) in [("net", "network_mode"), ("log_driver", "logging"), ("log_opt", "logging")] {
        if let Some(value) = service.remove(old) {
            service.insert(new.to_owned(), value);
        }
    }
    // In this format, that was the only network with names.
    if service.get("network_mode").is_some_and(|mode| mode == "bridge") {
        service.remove("network_mode");
    }
    if let Some(context) = service.get("build").filter(|it| it.is_string()).cloned()
        && let Some(dockerfile) = service.remove("dockerfile")
    {
        service.insert("build".to_owned(), json!({"context": context, "dockerfile": dockerfile}));
    }
    // A volume has its name without that of the project.
    let volumes = service.get("volumes").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    for (name, _) in volumes.filter_map(|it| it.split_once(':')).filter(|it| it.0.starts_with(char::is_alphanumeric)) {
        if let Value::Object(named) = top.entry("volumes").or_insert_with(|| json!({})) {
            named.insert(name.to_owned(), json!({"name": name}));
        }
    }
}
