//! The `dns` check against dnsmasq.

use super::server::Server;
use regrow_testing::needs;
use rustix::process::Signal;
use serde_json::json;

/// Shows which answers pass, over UDP and TCP.
#[tokio::test]
async fn records() {
    needs!("dnsmasq");
    let mut dns = Server::new(Signal::KILL);
    let long = vec!["x".repeat(200); 4].join(",");
    dns.start(dns.command(&format!(
        "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces --listen-address=127.0.0.1
         --port=$PORT --local=/test/ --host-record=db.test,192.0.2.5,2001:db8::5 --cname=alias.test,db.test
         --srv-host=_db._tcp.test,db.test,5432 --txt-record=long.test,{long}"
    )));
    assert!(dns.until(json!({"dns": {"name": "db.test"}}), "db.test A 192.0.2.5").await);
    dns.passes(json!({"dns": {"name": "alias.test.", "tcp": true}}), "A 192.0.2.5").await;
    dns.passes(json!({"dns": {"name": "db.test", "type": "AAAA", "expect": "2001:DB8:0::5"}}), "::5").await;
    dns.passes(json!({"dns": {"name": "_db._tcp.test", "type": "SRV", "expect": "0 0 5432 db.test"}}), "SRV").await;
    dns.passes(json!({"dns": {"name": "long.test", "type": "TXT"}}), "xxx").await;
    dns.fails(json!({"dns": {"name": "db.test", "expect": "192.0.2.6"}}), "only 192.0.2.5").await;
    dns.fails(json!({"dns": {"name": "alias.test", "type": "MX"}}), "has no MX record").await;
    dns.fails(json!({"dns": {"name": "missing.test"}}), "does not exist").await;
    dns.fails(json!({"dns": {"name": "other.example"}}), "refuses").await;
}
