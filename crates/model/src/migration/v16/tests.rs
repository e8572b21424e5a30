use super::*;
use crate::app::{AppSettings, SandboxChoice};

/// The apps `shop` and `blog` of edition 1, `wiki` of edition 2, `new` without a release, and the data of a removed one.
fn store() -> Records {
    let group = |spec: Value| json!({"definition": {"group": {"spec": spec}}});
    let web = group(json!({
        "service": "web", "after": ["service/mail"], "volumes": ["./static:/a", "files:/b"], "networks": ["front"],
        "environment": {"DB": "${service.blog-db} ${instance.zk-0}", "KEY": {"secret": "shop-key"}},
    }));
    let from_file = json!({"source": "folder", "spec": {"environment": {"KEY": {"secret": "shop-key"}}}});
    let records = json!({
        "desired/cluster": {"access": {"ldap": {"url": "ldaps://a"}}},
        "access/unconfirmed": ["watches"],
        "desired/deploy/shop": from_file,
        "observed/deploy/shop": {"current": {"release": "c"}},
        "observed/release/shop/a": {"objects": {"group/db": group(json!({"volumes": ["tables:/a"]}))}},
        "observed/release/shop/b": {"objects": {}, "file_variables": {"MODE": "old"}},
        "observed/release/shop/c": {"objects": {"group/web": web}, "settings": {"edition": 1, "rules": {}}},
        "desired/deploy/blog": {"spec": {"environment": {"MODE": "git"}, "previews": {}}},
        "observed/deploy/blog": {"current": {"release": "a"}},
        "desired/group/blog": {"spec": {"port": 8080}},
        "desired/group/door": {"spec": {"port": 80, "user": "haproxy"}},
        "desired/route/bank": {"spec": {"protocol": "https"}},
        "desired/machines/spot": {"spec": {"join": {}}},
        "observed/release/blog/a": {"objects": {"group/blog": group(json!({}))}},
        "desired/deploy/wiki": {"source": "folder", "spec": {"git": "", "as": "staging", "domain": ["wiki.test"]}},
        "observed/release/wiki/a": {"objects": {"group/wiki-web": web}, "settings": {"edition": 2, "rules": {}}},
        "desired/deploy/new": from_file,
        "observed/deploy/new": {"current": null},
        "observed/data/wiki-web-0": {},
        "observed/data/gone-0": {"removed_app": {"settings": {"edition": 1, "kept_names": {"objects": ["gone"]}}}},
    });
    let records = records.as_object().expect("a map");
    records.iter().map(|(key, record)| (format!("/regrow/{key}"), record.clone())).collect()
}

fn migrated(mut records: Records) -> Records {
    records.extend(plan(&records).changed);
    records
}

fn settings(records: &Records, key: &str, path: &str) -> AppSettings {
    let settings = records[&format!("/regrow/observed/{key}")].pointer(path).expect(key);
    serde_json::from_value(settings.clone()).expect(key)
}

#[test]
fn an_app_of_edition_1_keeps_its_names_and_its_behaviour() {
    let records = migrated(store());
    let shop = settings(&records, "release/shop/c", "/settings");
    let names = json!({"objects": ["db", "web"], "in_docker": ["files", "front", "tables"], "external": ["blog-db", "mail", "zk"]});
    assert_eq!(json!(shop.kept_names), names);
    assert_eq!(
        (shop.sandbox, shop.builds_locally, shop.skips_compose_override),
        (SandboxChoice::Undecided, true, true)
    );
    let removed = settings(&records, "data/gone-0", "/removed_app/settings");
    assert_eq!((removed.sandbox, json!(removed.kept_names.objects)), (SandboxChoice::Undecided, json!(["gone"])));
    assert_eq!(settings(&records, "release/wiki/a", "/settings"), AppSettings::default());
    assert!(!json!(records).to_string().contains("edition"));
}

#[test]
fn the_values_of_an_environment_file_become_variables() {
    let records = migrated(store());
    let of_file = json!({"KEY": {"secret": "shop-key"}});
    for (key, path, expected) in [
        ("release/shop/a", "/settings", &of_file),
        ("release/shop/b", "/settings", &json!({"MODE": "old"})),
        ("release/blog/a", "/settings", &Value::Null),
        ("deploy/new", "/first_settings", &of_file),
    ] {
        assert_eq!(json!(settings(&records, key, path).variables), *expected, "{key}");
    }
    assert_eq!(records["/regrow/desired/deploy/shop"]["spec"], Value::Null);
    assert_eq!(records["/regrow/desired/deploy/blog"], store()["/regrow/desired/deploy/blog"]);
}

#[test]
fn a_migration_that_is_cut_short_at_any_step_has_the_same_result() {
    let whole = migrated(store());
    let steps = plan(&store()).changed;
    for done in 0..=steps.len() {
        let mut records = store();
        records.extend(steps[..done].iter().cloned());
        assert_eq!(migrated(records), whole, "after {done} steps");
    }
    assert_eq!(plan(&whole).changed, []);
}

#[test]
fn primary_groups_stay_off_unless_they_were_confirmed() {
    for (list, expected) in
        [(Some(json!([])), Value::Null), (Some(json!(["primary-groups"])), json!(false)), (None, json!(false))]
    {
        let mut records = store();
        records.remove(UNCONFIRMED);
        records.extend(list.map(|list| (UNCONFIRMED.to_owned(), list)));
        assert_eq!(migrated(records)[CLUSTER]["access"]["ldap"]["primary_groups"], expected);
    }
}

#[test]
fn an_app_from_a_folder_keeps_only_the_settings_of_its_copy() {
    let wiki = &migrated(store())["/regrow/desired/deploy/wiki"];
    assert_eq!(*wiki, json!({"source": "folder", "as": "staging", "domain": ["wiki.test"]}));
}

#[test]
fn a_notice_names_only_the_objects_that_it_concerns() {
    let all = notices(&store()).join("\n");
    for expected in [
        "\ndeploy/blog, deploy/shop: edition 1",
        "\ndeploy/blog: its previews",
        "\ngroup/door: after the next `apply`, only nodes",
        "\ninstance/gone-0: the data is backed up",
        "`watches`",
        "\ndeploy/wiki: from its next release on, it has only",
        "\nroute/bank: if its service is outside",
        "\ngroup/spot: its new machines are workers",
    ] {
        assert!(all.contains(expected), "{all}");
    }
    assert!(!all.contains("LDAP"), "{all}");
}
