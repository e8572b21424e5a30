//! Scripts below `/cgi-bin`.

use super::{Site, repository};
use crate::support::needs::SCRIPT;
use crate::support::{Cluster, guide, until};
use regrow_testing::needs;

/// `examples/scripts` answers as the guide says: HTML, JSON and metrics.
#[test]
fn the_guide_is_true() {
    needs!("curl", "prometheus");
    let mut cluster = Cluster::empty();
    let address = format!("127.0.0.1:{}", cluster.ports.one());
    cluster.start_and_wait(&["agent", "--http", &address]);
    guide::run("toolbox/scripts.md", |shell| {
        shell
            .current_dir(repository())
            .env("REGROW_DATA", cluster.path("data"))
            .env("AGENT", format!("http://{address}"));
    });
}

/// A script gets the request and no credentials, needs its role, and stays within its limits.
#[test]
fn requests_roles_and_limits() {
    needs!("curl", "python3");
    let mut site = Site::start(&[]);
    site.sh("mkdir -m 755 bin");
    for (name, text) in [
        ("show", "\necho Status: 201; echo; env; echo arguments=$#; cat"),
        ("show~", "\necho"),
        ("slow", "\nsleep 999 & echo $! >slow.pid; wait"),
        ("background", "\nsleep 999 & echo $! >background.pid; echo; echo done"),
        (
            "daemon",
            "\necho; echo started; setsid sh -c 'touch up; while sleep 0.1; do echo >&2; done' & until [ -e up ]; do :; done",
        ),
        ("endless", "\necho; yes"),
        ("large", "\nexec /usr/bin/python3 -c 'bytearray(500 << 20); print()'"),
        ("windows", "\r\necho\r\n"),
        ("typo", "h\necho"),
        ("open", "\necho"),
    ] {
        site.cluster.write(&format!("bin/{name}"), &format!("#!/bin/sh{text}"));
    }
    site.sh("chmod 755 bin/*; chmod 777 bin/open; cp bin/show outside; mkdir -m 777 all; cp bin/show all; ln -s ../all/show bin/link");
    site.apply("cluster: shop\nscripts:\n  tools: {folder: bin, timeout: 1m, user: root}\n  quick: {folder: bin, timeout: 2s, public: true, user: root}\n");
    let token = site.token("operator");
    let (header, cookie) = (format!("authorization: Bearer {token}"), site.log_in(&format!("token={token}")));
    let call = |path: &str, words: &[&str]| {
        site.curl(&format!("/cgi-bin/{path}"), &[&["-H", &header, "-b", &cookie], words].concat())
    };

    let shown = call("tools/show/a%20b?$(id);x+y", &["-d", "the body", "-H", "proxy: evil", "-H", "x-own: 1"]);
    for line in [
        "QUERY_STRING=$(id);x+y\n",
        "PATH_INFO=/a b\n",
        "SCRIPT_NAME=/cgi-bin/tools/show\n",
        "REMOTE_USER=token/operator\n",
        "CONTENT_LENGTH=8\n",
        "HTTP_X_OWN=1\n",
        "arguments=0\nthe body",
        "sandbox",
    ] {
        shown.is(201, line);
    }
    assert!(["rgw_", "evil", "REGROW_"].iter().all(|secret| !shown.body.contains(secret)), "{shown:?}");
    site.curl("/cgi-bin/tools/show", &[]).is(401, "credentials");
    site.curl("/cgi-bin/tools/show", &["-H", &format!("token: {}", site.token("reader"))]).is(403, "role operator");
    call("tools/show", &["-H", "sec-fetch-site: cross-site"]).is(403, "another origin");
    site.curl("/cgi-bin/quick/slow", &[]).is(504, "timeout of 2s");
    for (path, status, text) in [
        ("tools/..%2foutside", 400, ".."),
        ("tools/show~", 404, "no executable script"),
        ("tools/", 404, "no executable script"),
        ("tools/background", 200, "done"),
        ("tools/daemon", 200, "started"),
        ("tools/link", 502, "every user may change it"),
        ("tools/endless", 502, "more than 4 MiB"),
        ("tools/large", 502, "must print headers"),
        ("tools/windows", 502, "Windows line ends"),
        ("tools/typo", 502, "cannot run typo"),
        ("tools/open", 502, "every user may change it"),
    ] {
        call(path, &[]).is(status, text);
    }
    until("the log has the reason", || site.cluster.log().contains("MemoryError").then_some(()));
    let left = "for pid in $(cat bin/*.pid); do cat /proc/$pid/cmdline 2>/dev/null || true; done";
    until("nothing is left", || site.sh(left).is_empty().then_some(()));
}

#[test]
fn a_page_loads_its_assets_and_runs_nothing() {
    needs!(SCRIPT, "chromium");
    crate::support::script::run("page/assets.sh", 1, &[], &[]);
}
