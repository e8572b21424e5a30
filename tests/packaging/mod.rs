//! The packages have everything in its place, systemd accepts the unit and learns how the agent is, and `regrow example`
//! writes what it promises. `packaging/try.sh` installs the packages for real.

use crate::support::{Cluster, LONG, until};
use regrow_testing::needs;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs a program that must succeed; both its outputs.
fn run(program: &str, words: &[&str]) -> String {
    let output = Command::new(program).args(words).stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| panic!("{program}: {error}; `make install-test` installs it"));
    let said = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program} {words:?}: {said}");
    said
}

/// Who may do what with a file, its owner, and its path, from the lists of `dpkg-deb`, `rpm` and `tar`.
fn has(list: &str, mode: &str, path: &str) {
    let is_it =
        |line: &&str| line.split_whitespace().any(|word| word.trim_start_matches("./").trim_matches('/') == path);
    let line = list.lines().find(is_it).unwrap_or_else(|| panic!("there is no {path} in:\n{list}"));
    assert!(line.starts_with(mode), "{path} should be {mode}: {line}");
    assert!(line.contains("root") || line.contains(" 0/0 "), "{line}");
}

const FILES: [(&str, &str); 9] = [
    ("-rwxr-xr-x", "usr/bin/regrow"),
    ("-rw-r--r--", "usr/lib/systemd/system/regrow.service"),
    ("-rw-r-----", "etc/regrow/agent.yaml"),
    ("drwx------", "var/lib/regrow"),
    ("-rw-r--r--", "usr/share/bash-completion/completions/regrow"),
    ("-rw-r--r--", "usr/share/fish/vendor_completions.d/regrow.fish"),
    ("-rw-r--r--", "usr/share/man/man1/regrow.1.gz"),
    ("-rw-r--r--", "usr/share/man/man1/regrow-group-scale.1.gz"),
    ("-rw-r--r--", "usr/share/doc/regrow/examples/web/regrow.yaml"),
];

/// `systemd-analyze verify` wants the unit's program to be there, so this one has today's.
fn accepted_by_systemd(unit: &Path) {
    let text = std::fs::read_to_string(unit).expect("the unit");
    assert!(text.contains("\nKillMode=process\n"), "the default ends every instance");
    let folder = tempfile::tempdir().expect("a folder");
    let copy = folder.path().join("regrow.service");
    std::fs::write(&copy, text.replace("/usr/bin/regrow", crate::support::program())).expect("written");
    let said = run("systemd-analyze", &["verify", "--man=no", copy.to_str().expect("UTF-8")]);
    // About this unit; the machine's own may have faults. The key is new in systemd 254.
    let about = said.lines().filter(|line| line.contains("regrow") && !line.contains("'DelegateSubgroup'"));
    assert_eq!(about.collect::<Vec<_>>(), Vec::<&str>::new());
}

/// What the agent has told its service manager next.
fn told(socket: &UnixDatagram) -> String {
    let mut bytes = [0; 4096];
    let count = socket.recv(&mut bytes).expect("the agent tells it");
    String::from_utf8_lossy(&bytes[..count]).into_owned()
}

#[test]
fn systemd_learns_how_the_agent_is() {
    let mut cluster = Cluster::with_spec(
        "cluster: test\ngroups:\n  a: {size: 1, user: root, command: [sh, -c, \"env >env.part; mv env.part env.txt; sleep 600\"]}\n",
    );
    let path = cluster.path("notify.sock");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    socket.set_read_timeout(Some(LONG)).expect("a time limit");
    let systemd = [("NOTIFY_SOCKET", path.to_str().expect("UTF-8"))];

    // Its store is elsewhere, and nothing listens there.
    let nowhere = format!("http://127.0.0.1:{}", cluster.ports.one());
    cluster.start_with(&["agent", "--store", &nowhere], &systemd);
    let waiting = told(&socket);
    assert!(waiting.starts_with("READY=1\nSTATUS=Waiting for the store: "), "{waiting}");
    cluster.kill_agent();

    cluster.start_with(&["agent"], &systemd);
    assert_eq!(told(&socket), "READY=1\nSTATUS=Serving\n");
    cluster.ok(&["status"]);
    cluster.ok(&["apply", "--wait", "60s"]);
    let environment =
        until("the instance has written its environment", || std::fs::read_to_string(cluster.path("env.txt")).ok());
    assert!(environment.contains("INSTANCE=a-0") && !environment.contains("NOTIFY_SOCKET"), "{environment}");
    cluster.signal_agent("TERM");
    let stopping = told(&socket);
    assert!(stopping.starts_with("STOPPING=1\n"), "{stopping}");
    assert_eq!(cluster.agent_ends(), 0);

    cluster.start_with(&["agent"], &systemd);
    assert_eq!(told(&socket), "READY=1\nSTATUS=Serving\n");
    cluster.ok(&["down"]);
    assert_eq!(cluster.agent_ends(), 7, "the unit's RestartPreventExitStatus");
}

#[test]
#[ignore = "make soak: it installs a whole Debian"]
fn packages_install_upgrade_and_go() {
    needs!(Root, "debootstrap", "dpkg-deb", "rpm", "systemd-nspawn");
    let mut script = Command::new(root().join("packaging/try.sh"));
    let status = script.arg(crate::support::program()).stdin(Stdio::null()).status().expect("packaging/try.sh");
    assert!(status.success(), "{status}");
}

#[test]
fn the_example_is_written_once() {
    let cluster = Cluster::empty();
    let output = cluster.run(&["example", "shop"]);
    assert!(output.status.success(), "{output:?}");
    let next = String::from_utf8(output.stderr).expect("UTF-8");
    assert!(next.contains("cd shop\n") && next.contains("regrow up"), "{next}");
    for file in ["regrow.yaml", "server.py"] {
        let original = std::fs::read_to_string(root().join("examples/web").join(file)).expect("the example");
        assert_eq!(cluster.read(&format!("shop/{file}")), original);
    }
    std::fs::remove_file(cluster.path("shop/regrow.yaml")).expect("removed");
    cluster.write("shop/server.py", "mine");
    let refused = cluster.fails(3, &["example", "shop"]);
    assert!(refused.contains("exists; nothing was written"), "{refused}");
    assert!(cluster.read("shop/server.py") == "mine" && !cluster.path("shop/regrow.yaml").exists());
}

mod long {
    use super::*;

    #[test]
    fn packages_have_everything_in_its_place() {
        needs!("dpkg-deb", "git", "readelf", "rpm", "systemd-analyze");
        let folder = tempfile::tempdir().expect("a folder");
        let out = folder.path().to_str().expect("UTF-8");
        let mut build = Command::new(root().join("packaging/build.sh"));
        build.arg(crate::support::program()).arg(out).env("VERSION", "9.8.7").env("COMPRESSION", "fast");
        let output = build.output().expect("packaging/build.sh");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let made = |ending: &str| {
            let names = std::fs::read_dir(out).expect("a folder").map(|entry| entry.expect("an entry").path());
            let found = names.filter_map(|path| path.to_str().map(str::to_owned)).find(|path| path.ends_with(ending));
            found.unwrap_or_else(|| panic!("no {ending} was made"))
        };

        let deb = made(".deb");
        let list = run("dpkg-deb", &["--contents", &deb]);
        FILES.iter().for_each(|(mode, path)| has(&list, mode, path));
        has(&list, "-rw-r--r--", "usr/share/zsh/vendor-completions/_regrow");
        assert_eq!(run("dpkg-deb", &["--field", &deb, "Version"]).trim(), "9.8.7");
        assert!(run("dpkg-deb", &["--field", &deb, "Depends"]).contains("libc6 (>= "), "it names its libraries");
        run("dpkg-deb", &["--raw-extract", &deb, &format!("{out}/deb")]);
        assert_eq!(
            std::fs::read_to_string(format!("{out}/deb/DEBIAN/conffiles")).expect("it"),
            "/etc/regrow/agent.yaml\n"
        );
        for script in ["preinst", "postinst", "prerm", "postrm"] {
            run("sh", &["-n", &format!("{out}/deb/DEBIAN/{script}")]);
        }
        let before_removal = std::fs::read_to_string(format!("{out}/deb/DEBIAN/prerm")).expect("it");
        assert!(before_removal.contains("regrow down"), "{before_removal}");
        assert_eq!(
            run(&format!("{out}/deb/usr/bin/regrow"), &["--version"]),
            run(crate::support::program(), &["--version"])
        );
        accepted_by_systemd(&Path::new(out).join("deb/usr/lib/systemd/system/regrow.service"));

        let rpm = made(".rpm");
        let list = run("rpm", &["-qplv", &rpm]);
        FILES.iter().for_each(|(mode, path)| has(&list, mode, path));
        has(&list, "-rw-r--r--", "usr/share/zsh/site-functions/_regrow");
        assert_eq!(run("rpm", &["-qpc", &rpm]).trim(), "/etc/regrow/agent.yaml");
        assert!(run("rpm", &["-qp", "--scripts", &rpm]).contains("regrow down"));

        let list = run("tar", &["-tvzf", &made(".tar.gz")]);
        has(&list, "-rwxr-xr-x", "bin/regrow");
        has(&list, "-rw-r--r--", "lib/systemd/system/regrow.service");
    }
}
