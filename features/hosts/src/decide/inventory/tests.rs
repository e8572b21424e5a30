//! Patterns, precedence, and what is refused. That the result is Ansible's is shown by `tests/inventory/recorded`.

use super::*;
use crate::decide::Target;

const INI: &str = "\
bastion.shop ansible_port=2200  # the way in
[web]
web[1-3].shop ansible_user=deploy
[db]
db1 ansible_host=10.0.0.7
[prod:children]
web
db
[prod:vars]
ansible_user = ops
ansible_ssh_private_key_file = \"/etc/keys/prod\"
";

fn parsed(file: &str, text: &str) -> Result<Inventory, InventoryError> {
    let mut inventory = Inventory::default();
    inventory.read(file, text)?;
    inventory.settle()?;
    Ok(inventory)
}

fn select(inventory: &Inventory, patterns: &str) -> Result<Vec<Target>, InventoryError> {
    inventory.select(&patterns.split(' ').map(str::to_owned).collect::<Vec<_>>())
}

fn names(inventory: &Inventory, patterns: &str) -> String {
    let chosen = select(inventory, patterns).unwrap_or_else(|error| panic!("{patterns}: {error}"));
    chosen.into_iter().map(|target| target.name).collect::<Vec<_>>().join(" ")
}

fn one(inventory: &Inventory, host: &str) -> Target {
    select(inventory, host).unwrap_or_else(|error| panic!("{host}: {error}")).remove(0)
}

/// The error message for a text that is refused, either when it is parsed or when its hosts are selected.
fn refused(file: &str, text: &str) -> String {
    parsed(file, text).and_then(|inventory| select(&inventory, "all")).unwrap_err().to_string()
}

#[test]
fn patterns_select_as_with_ansible() {
    let inventory = parsed("hosts.ini", INI).unwrap();
    assert_eq!(names(&inventory, "web"), "web1.shop web2.shop web3.shop");
    assert_eq!(names(&inventory, "prod:!web2.shop"), "db1 web1.shop web3.shop");
    assert_eq!(names(&inventory, "all:&web"), "web1.shop web2.shop web3.shop");
    assert_eq!(names(&inventory, "w*b,!*2*"), "web1.shop web3.shop");
    assert_eq!(names(&inventory, "bastion.shop,db"), "bastion.shop db1");
    assert_eq!(names(&inventory, "!web db prod"), "db1");
    assert_eq!(names(&inventory, "!web"), "bastion.shop db1");
    assert_eq!(names(&inventory, "web[0] web[-1]"), "web1.shop web3.shop");
    assert_eq!(names(&inventory, "web[1:]:db"), "db1 web2.shop web3.shop");
    assert_eq!(names(&inventory, "web[0:1],!web[0]"), "web2.shop");
    assert_eq!(names(&inventory, r"~(web|db)[12]"), "db1 web1.shop web2.shop");
    assert_eq!(names(&inventory, "web[!12]*"), "web3.shop");
    assert_eq!(names(&inventory, "ungrouped"), "bastion.shop");
    assert_eq!(select(&inventory, "wbe"), Err(InventoryError::Unknown("wbe".into())));
    assert_eq!(select(&inventory, "web !wbe"), Err(InventoryError::Unknown("wbe".into())));
    let said = |pattern: &str| select(&inventory, pattern).unwrap_err().to_string();
    assert_eq!(said("web[3]"), "the pattern `web[3]`: `web` has 3 hosts, counted from 0");
    assert!(
        said("~web(").contains("unclosed group") && said("~(?!web)").contains("look-around"),
        "{}",
        said("~(?!web)")
    );
}

#[test]
fn variables_of_a_host_win_over_its_groups() {
    let inventory = parsed("hosts.ini", INI).unwrap();
    let web = one(&inventory, "web1.shop");
    assert_eq!((web.user.as_deref(), web.identity.as_deref()), (Some("deploy"), Some("/etc/keys/prod")));
    let db = one(&inventory, "db");
    assert_eq!((db.user.as_deref(), db.address.as_deref(), db.port), (Some("ops"), Some("10.0.0.7"), None));
    assert_eq!(one(&inventory, "bastion.shop").port, Some(2200));
}

/// Shows that a user may be called whatever `ssh` can be told, as with Ansible.
#[test]
fn users_have_any_name() {
    for user in ["m#ller", "müller", "b c", r"DOMAIN\user", "a;b", "ops@example.com"] {
        let inventory = parsed("hosts", &format!("x ansible_user='{user}'")).unwrap();
        assert_eq!(one(&inventory, "x").user.as_deref(), Some(user));
    }
}

#[test]
fn json_of_dynamic_inventories_is_read() {
    let text = r#"{"_meta": {"hostvars": {"a": {"ansible_port": 2201}}}, "web": {"hosts": ["a", "b"],
                   "vars": {"ansible_user": "x"}}, "old": ["c"], "top": {"children": ["web"]}}"#;
    let inventory = parsed("hosts.json", text).unwrap();
    assert_eq!(names(&inventory, "top,old"), "a b c");
    let a = one(&inventory, "a");
    assert_eq!((a.port, a.user.as_deref()), (Some(2201), Some("x")));
    // Without `_meta`, a program is asked for each host.
    let mut asked = Inventory::default();
    assert_eq!(asked.read_list("list.sh", r#"{"web": ["a", "b"], "db": {"hosts": ["a"]}}"#).unwrap(), ["a", "b"]);
    asked.read_host("list.sh", "a", r#"{"ansible_user": "y"}"#).unwrap();
    asked.read_host("list.sh", "b", "\n").unwrap();
    asked.settle().unwrap();
    assert_eq!((one(&asked, "a").user.as_deref(), one(&asked, "b").user), (Some("y"), None));
    assert_eq!(
        asked.read_list("list.sh", "[]").unwrap_err().to_string(),
        "list.sh: line 1: it printed a list, not a JSON object"
    );
}

/// Shows that what is hostile or circular is refused by name, and where.
#[test]
fn bad_inventories_are_refused() {
    let check = |text: &str, said: &str| {
        let error = refused("hosts", text);
        assert!(error.starts_with(&format!("hosts: {said}")), "{text:?}: {error}");
    };
    check("[web]\n-oProxyCommand=x", "line 2: `-oProxyCommand=x` is not a host");
    check("[web:nonsense]", "line 1: [web:nonsense] is neither");
    check("[web]\n[web:vars]\nnothing", "line 3: it is no name=value");
    check("{\"web\": [\"a b\"]}", "line 1: `a b` is not a host");
    check("{", "line 1: this is not the JSON of an inventory");
    check("[a:children]\nb\n[b:children]\na\n", "line 4: the group `a` contains itself");
    check("x ansible_host=-oProxyCommand=id\n", "line 1: `ansible_host` of the host `x` is `-oProxyCommand=id`");
    check("x\ny ansible_user=-oa\n", "line 2: `ansible_user` of the host `y` is `-oa`: this is no user");
    check("x\n[all:vars]\nansible_user=a # b\n", "line 3: `ansible_user` of the host `x` is `a # b`: a comment");
    check("x ansible_ssh_common_args='-C other'\n", "line 1: `ansible_ssh_common_args` of the host `x` is `-C other`");
    check("x ansible_port=http", "line 1: `ansible_port` of the host `x` is `http`: a port is a number");
    check("x ansible_connection=winrm", "line 1: `ansible_connection` of the host `x` is `winrm`: only `ssh`");
    check("x ansible_user={{nobody}}", "line 1: `ansible_user` of the host `x` is `{{nobody}}`, and that is not in");
}

/// Shows that what Ansible refuses, or drops with a warning, is an error with its line in every form.
#[test]
fn nothing_is_left_out() {
    let check = |file: &str, text: &str, said: &str| {
        let error = refused(file, text);
        assert!(error.starts_with(&format!("{file}: {said}")), "{text:?}: {error}");
    };
    check("hosts", "[web]\nweb1 web2", "line 2: `web2` is no variable of `web1`: one host a line");
    check("hosts", "web1 a = b", "line 1: `a` is no variable of `web1`");
    check("hosts", "web1 a='b", "line 1: a quote is opened");
    check("hosts", "[prod:children]\nwbe\n[web]\nx", "line 2: there is no group `wbe`");
    check("hosts", "[wbe:vars]\na=b", "line 1: there is no group `wbe` that could have variables");
    check("hosts", "[my web]\nx", "line 1: [my web] is no section");
    check("hosts", "[web] ; x\nx", "line 1: `; x` is no comment");
    check("hosts", "[a:children]\nb c", "line 2: `b c` is no group");
    check("hosts.ini", "x\nall:\n", "line 2: `all:` is no host; in YAML");
    check("hosts.txt", "all:\n  hosts:\n    web1:\n", "this looks like YAML");
    check("h.yml", "all:\n  hosts: [a]\n", "line 2: `hosts` of the group `all` is a list");
    check("h.yml", "all:\n  web:\n    hosts: {a: }\n", "line 2: the group `all` has no `web`");
    check("h.yml", "web: [a]\n", "line 1: the group `web` is a list");
    check("h.yml", "web:\n  hosts:\n    1:\n", "line 3: `1` is no name of a host");
    check("h.yml", "web:\n  hosts:\n    a: 5\n", "line 3: variables are a map");
    check("h.yml", "web:\n\thosts:\n", "line 2: this is not YAML");
    check("h.yml", "plugin: amazon.aws.aws_ec2\n", "line 1: this is the configuration of Ansible's plugin `amazon.aws");
    check("h.json", "{\"web\": {\"hosts\": [\n5]}}", "line 2: the group `web` needs a list of names");
    check("h.toml", "[web]", "inventories in TOML");
    check("hosts", "$ANSIBLE_VAULT;1.1;AES256\n61", "line 1: it is encrypted with Ansible Vault");
}

/// Shows what encrypted values do: nothing while nobody needs them, and an error that names them when `ssh` does.
#[test]
fn encrypted_values_are_named() {
    let read = |text: &str| {
        let mut inventory = parsed("hosts", "[web]\nx\n").unwrap();
        inventory.read_vars(0, Owner::Group("web"), "group_vars/web.yml", text).unwrap();
        inventory
    };
    let vault = "!vault |\n  $ANSIBLE_VAULT;1.1;AES256\n  6162\n";
    assert_eq!(names(&read(&format!("ansible_password: {vault}")), "web"), "x");
    let said = |text: String| select(&read(&text), "x").unwrap_err().to_string();
    assert_eq!(
        said(format!("a: 1\nansible_user: {vault}")),
        "group_vars/web.yml: line 2: `ansible_user` of the host `x` is encrypted with Ansible Vault, which only Ansible can read"
    );
    let said = said(format!("ansible_user: '{{{{ who }}}}'\nwho: {vault}"));
    assert!(said.ends_with("is `{{ who }}`, and `who` is encrypted with Ansible Vault"), "{said}");
    let whole = read("$ANSIBLE_VAULT;1.1;AES256\n6162\n");
    assert!(whole.notes()[0].starts_with("group_vars/web.yml is encrypted with Ansible Vault"));
}

/// Shows that templates find the host's variables and what Ansible adds to them.
#[test]
fn templates_are_filled_in() {
    let inventory = parsed(
        "/etc/shop/hosts",
        "[web]\na ansible_host={{inventory_hostname}}.{{zone}} ansible_ssh_private_key_file={{inventory_dir}}/id\n\
         [web:vars]\nzone={{ site }}.shop\nsite=eu\nansible_ssh_common_args=-J {{ groups['web'][0] }}\n",
    );
    let a = one(&inventory.unwrap(), "a");
    assert_eq!((a.address.as_deref(), a.identity.as_deref()), (Some("a.eu.shop"), Some("/etc/shop/id")));
    assert_eq!(a.options, ["-J", "a"]);
    assert!(refused("hosts", "a ansible_user={{x}} x={{ansible_user}}").contains("leads back to itself"));
}
