use super::Key;
use crate::{InstanceId, Name};

/// Every key reads back as it was written, and nothing that merely begins like one is taken for it.
#[test]
fn keys_read_back() {
    for key in Key::examples() {
        let text = key.to_string();
        assert_eq!(Key::parse(&text), Some(key), "{text}");
        for wrong in [format!("{text}/more"), format!("{text}/"), text[1..].to_owned()] {
            assert_eq!(Key::parse(&wrong), None, "{wrong}");
        }
    }
    assert_eq!(Key::parse("/regrow/desired/instance/web-00"), None);
    assert_eq!(Key::parse("/regrow/unheard/of"), None);
}

/// The keys are released: programs of users read them, and a store of an earlier version has them.
#[test]
fn keys_stay() {
    let keys: Vec<String> = Key::examples().iter().map(Key::to_string).collect();
    let expected = [
        "/regrow/desired/cluster",
        "/regrow/desired/pause",
        "/regrow/desired/halt",
        "/regrow/format",
        "/regrow/desired/network",
        "/regrow/desired/service/web",
        "/regrow/desired/group/web",
        "/regrow/desired/template/web",
        "/regrow/desired/job/web",
        "/regrow/desired/schedule/web",
        "/regrow/desired/instance/web-0",
        "/regrow/observed/node/web",
        "/regrow/observed/member/web",
        "/regrow/observed/service/web",
        "/regrow/observed/endpoint/web/web-0",
        "/regrow/observed/group/web",
        "/regrow/observed/instance/web-0",
        "/regrow/observed/template/web/web",
        "/regrow/observed/backup/web",
        "/regrow/observed/governor/web",
        "/regrow/registry/service/App%2F1%252F/App%2F1%252F",
        "/regrow/registry/node/App%2F1%252F",
        "/regrow/events/0000000000007-000001-web",
    ];
    for expected in expected {
        assert!(keys.iter().any(|key| key == expected), "{expected} is gone");
    }
    let id = InstanceId { group: Name::new("web").expect("a name"), slot: 0 };
    assert_eq!(Key::parse("/regrow/desired/instance/web-0"), Some(Key::Assignment(id)));
}

#[test]
fn a_version_changes_only_with_its_table() {
    let (mut view, node) = (super::View::default(), crate::Name::new("n1").expect("a name"));
    let empty = view.versions.clone();
    view.put(super::Record::Proxy(node.clone(), Default::default()), crate::Revision(1));
    let written = view.versions.proxies;
    view.delete(&super::Key::Proxy(node));
    assert!(empty.proxies != written && written != view.versions.proxies && view.versions.proxies != empty.proxies);
    assert_eq!(view.versions.routes, empty.routes);
}
