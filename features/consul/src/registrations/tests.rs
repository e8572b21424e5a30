use super::definition::{file, service};
use super::fields::duration;
use regrow_model::registry::Probe;
use serde_json::json;

/// A file's spelling and that of Go's client, with its empty fields, are the same definition.
#[test]
fn spellings_are_equal() {
    let written = json!({"datacenter": "x", "service": {"name": "db", "port": "3306", "enable_tag_override": true,
        "checks": [{"tcp": ":3306", "interval": "0.5m"}]}});
    let sent = json!({"ID": "", "Name": "db", "Port": 3306.0, "EnableTagOverride": true, "Tags": null, "Address": "0.0.0.0",
        "Proxy": {"Expose": {}}, "Connect": {"Native": false}, "Checks": null,
        "Check": {"TCP": "localhost:3306", "Interval": 30_000_000_000_u64, "TTL": "0s", "H2PING": ""}});
    let read = file(&written.to_string()).unwrap();
    assert_eq!(read, service(sent.to_string().as_bytes()).unwrap());
    let check = read.checks["service:db"].1.definition.clone().unwrap();
    assert_eq!(
        (check.probe, check.interval.0.as_secs()),
        (Probe::Tcp { host: "localhost".into(), port: 3306, tls: None }, 30)
    );
}

/// A wrong definition is refused with its key, and without its value.
#[test]
fn errors_name_the_key() {
    for (more, expected) in [
        (json!({"port": 70_000}), "service db: `port` must be a whole number"),
        (json!({"address": "a\n server hunter2"}), "`address` must be an IP address or a host name"),
        (json!({"address": "10.0.0.256"}), "`address` must be"),
        (json!({"chek": {"ttl": "1s"}}), "\"chek\" is unknown"),
        (json!({"connect": {"sidecar_service": {}}}), "service mesh"),
        (json!({"check": {"tcp": "a:1"}}), "check service:db: `interval` is missing"),
        (json!({"check": {"ttl": 10}}), "with a unit"),
        (json!({"check": {"interval": "1s"}}), "add one of"),
        (json!({"check": {"tcp": "a:1", "ttl": "1s"}}), "`tcp` and `ttl` at once"),
        (json!({"check": {"header": {"Authorization": "hunter2"}}}), "`header` must be"),
        (json!({"check": {"redis": {"address": "a:1", "password": "hunter2"}}}), "must say where it is"),
        (json!({"checks": [{"id": "a", "ttl": "1s"}, {"id": "a", "ttl": "2s"}]}), "check a is defined twice"),
    ] {
        let mut body = more;
        body["name"] = "db".into();
        let error = service(body.to_string().as_bytes()).unwrap_err();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{body}: {error}");
    }
}

#[test]
fn durations_are_read_as_go_does() {
    for (text, millis) in [("0", 0), ("1h1m.5s", 3_660_500), ("1.9987654685974121s", 1998), ("100ms", 100)] {
        assert_eq!(duration(text).map(|length| length.as_millis()), Some(millis), "{text}");
    }
    for text in ["", "10", "s", "-1s", "1M", "1.2.3s", "1m1"] {
        assert_eq!(duration(text), None, "{text}");
    }
}
