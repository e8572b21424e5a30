"""Runs an app from its page in Chromium: app.py SCENE LINK, with the link of `regrow ui`. See the scripts that call it."""

import subprocess
import sys
from pathlib import Path

from chromium import SCRIPT, assert_accessible, assert_no_errors, browser, click, count, enter, inspect, regrow, sees, text, until
from selenium import webdriver
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

TABS = ["", "/logs", "/logs?of=requests", "/releases", "/settings", "/data"]


def site(path="/", domain="shop.test"):
    command = ["curl", "-sk", "--connect-to", "::127.0.0.1:", f"https://{domain}{path}"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def visit(path):
    browser.get(browser.execute_script("return location.origin") + path)


def tab(label):
    click(label, "//nav[@aria-label='App']")


def row_with(words):
    return f"//*[self::tr or @class='row'][contains(., '{words}')]"


def type_in_terminal(line):
    sees("running", "#terminal-state")
    until("a prompt", lambda: text(".xterm-rows").strip())
    webdriver.ActionChains(browser).send_keys(f"{line}\n").perform()


def is_settled():
    return subprocess.run(["regrow", "status", "--app", "shop", "--wait", "60s"], capture_output=True, check=False).returncode == 0


def everyday():
    sees("shop.test", "table")
    click("shop")
    until("the memory of an instance", lambda: "MiB" in text("tbody") or "KiB" in text("tbody"))
    find_failing_request()
    change_variable_and_roll_back()
    add_domain()
    use_terminal()
    restore_backup()
    assert_no_errors()


def find_failing_request():
    for path in ["/fine", "/broken"]:
        site(path)
    subprocess.run(["curl", "-sk", "--connect-to", "::127.0.0.1:", "https://blog.test/broken-blog"], check=True)
    tab("Logs")
    sees(SCRIPT, "#log")
    click("Requests")
    sees("200 GET shop.test/fine", "#log")
    enter("q", "status>=500\n")
    until("only the failure is left", lambda: "500 GET shop.test/broken" in text("#log") and "/fine" not in text("#log"))
    site("/broken-again")
    sees("/broken-again", "#log")
    assert "blog" not in text("#log")
    click("Output")
    enter("q", "cannot\n")
    sees("shop-web-0 | cannot serve /broken", "#log")
    tab("Overview")
    until("the chart has the errors", lambda: "2 in total" in text("figure.bad") and count("figure.bad rect"))
    assert count("figure.bad .release") == 1


def change_variable_and_roll_back():
    value = f"{SCRIPT}\nsecond line"
    tab("Settings")
    enter("name", "GREETING\n")
    sees("regrow env set GREETING --app shop")
    sees("~ group/shop-web")
    enter("value", value)
    assert site() == "one -"
    click("Set GREETING")
    until("the site has it", lambda: site() == f"one {value}")
    assert is_settled()
    assert "second line" not in browser.current_url + browser.page_source
    click("Show values…")
    click("Show the variables of shop")
    sees(value)
    click("Hide")
    tab("Releases")
    sees(SCRIPT, "table")
    click("Roll back…")
    sees("These variables change: GREETING")
    click("Roll back shop")
    until("the site is as before", lambda: site() == "one -")
    assert is_settled()


def add_domain():
    tab("Settings")
    enter("domain", f"{SCRIPT}\n")
    sees("Bad Request")
    browser.back()
    enter("domain", "blog.test\n")
    sees("are both for")
    browser.back()
    enter("domain", "www.shop.test\n")
    click("Add www.shop.test")
    until("the domain serves", lambda: site(domain="www.shop.test") == "one -")
    until("it has a certificate", lambda: text("table").count("cluster, until") == 2)


def use_terminal():
    tab("Terminal")
    click("Open a shell")
    type_in_terminal(f"echo kept >uploads/note; echo '{SCRIPT}' $((6 * 7)) $(stty size)")
    sees(f"{SCRIPT} 42", ".xterm-rows")
    assert " 42 24 80" not in text(".xterm-rows")
    browser.refresh()
    sees(f"{SCRIPT} 42", ".xterm-rows")
    Path("terminal.url").write_text(browser.execute_script("return location.pathname"))
    type_in_terminal("exit 3")
    sees("failed with exit code 3", "#terminal-state")


def restore_backup():
    def note():
        return subprocess.run(["regrow", "shell", "--app", "shop", "--", "cat", "uploads/note"], capture_output=True, text=True, check=False).stdout

    tab("Data")
    click("Back up now…")
    click("Back up shop")
    sees("manual", "table")
    regrow("shell", "--app", "shop", "--", "sh", "-c", "echo overwritten >uploads/note")
    click("Restore…", row_with("manual"))
    sees("Not running meanwhile: shop-web-0")
    assert note() == "overwritten\n"
    browser.find_element(By.CSS_SELECTOR, "button.primary").click()
    sees("✓ restored")
    until("the data is back", lambda: note() == "kept\n")


def viewer():
    """With the token of a viewer of shop."""
    enter("token", Path("viewer.token").read_text().strip() + "\n")
    sees("shop.test", "table")
    assert "blog" not in browser.page_source
    for path in TABS:
        visit(f"/ui/app/shop{path}")
        sees("Releases", ".tabs")
        assert "/change" not in browser.page_source and "blog" not in browser.page_source, path
    visit("/ui/app/shop/logs?of=requests")
    sees("500 GET shop.test/broken", "#log")
    assert "blog" not in text("#log")
    assert_no_errors()


def databases():
    """The app has a PostgreSQL with the table `notes`, and the nodes have built it."""

    def notes():
        return regrow("db", "shell", "--app", "shop", "--", "-qAtX", "-c", "select string_agg(text, ' ') from notes")

    tab("Releases")
    click("Build output")
    sees(f"built {SCRIPT}", "pre.output")
    inspect("build-output")
    tab("Data")
    sees("Export…")
    inspect("database")
    click("Export…")
    click("Export db")
    dump = Path("shop-db.dump")
    until("the dump is there", dump.exists)
    assert dump.read_bytes().startswith(b"PGDMP")
    browser.back()
    moment = regrow("db", "shell", "--app", "shop", "--", "-qAtX", "-c", """select to_char(now() at time zone 'utc', 'YYYY-MM-DD"T"HH24:MI:SSZ')""")
    click("Shell…")
    click("Shell in db")
    type_in_terminal("select pg_sleep(1); insert into notes values ('later');")
    sees("INSERT 0 1", ".xterm-rows")
    assert notes() == "first later"
    tab("Data")
    enter("at", f"{moment}\n")
    sees(f"regrow db restore db --at {moment}")
    click("Restore db")
    sees("finished", "#terminal-state", 300)
    until("the database has its earlier data", lambda: subprocess.run(["regrow", "status", "--app", "shop"], capture_output=True, check=False).returncode == 0 and notes() == "first")
    assert_accessible()
    assert_no_errors()


def mishaps():
    """The app shop exits if it has the variable PERL5OPT. The tunnel reaches the agent at port 8500."""
    visit("/ui/app/shop/settings")
    enter("name", "GREETING\n")
    enter("value", "pasted\n")
    click("Set GREETING")
    until("the value has lost its line end", lambda: site() == "one pasted")
    assert is_settled()
    enter("name", "PERL5OPT\n")
    enter("value", "-Mmissing")
    click("Set PERL5OPT")
    sees("was rolled back", "#release-notice")

    tab("Logs")
    sees("started", "#log")
    subprocess.run(["curl", "-sk", "--connect-to", "::127.0.0.1:", "https://shop.test/broken?[1-300]"], check=True, capture_output=True)
    until("the log has the whole burst", lambda: text("#log").count("cannot serve") == 300)

    tab("Terminal")
    click("Open a shell")
    type_in_terminal("""bash -c "printf '\\033[6n'; read -rsd R"; echo $((6 * 7))""")
    sees("42", ".xterm-rows")
    browser.refresh()
    sees("42", ".xterm-rows")
    browser.execute_cdp_cmd("Input.insertText", {"text": "echo é$((6 * 8))"})
    type_in_terminal("")
    sees("é48", ".xterm-rows")
    type_in_terminal("echo $((6 * 10)); echo bytes: $(head -n 1 | wc -c)")
    sees("60", ".xterm-rows")
    browser.execute_cdp_cmd("Input.insertText", {"text": "é"})
    type_in_terminal(Keys.BACKSPACE)
    sees("bytes: 1", ".xterm-rows")

    cut = ["OUTPUT", "-p", "tcp", "--dport", "8500", "-j", "REJECT", "--reject-with", "tcp-reset"]
    subprocess.run(["iptables", "--insert", *cut], check=True)
    sees("reconnecting", "#terminal-state")
    subprocess.run(["iptables", "--delete", *cut], check=True)
    type_in_terminal("echo $((6 * 9))")
    sees("54", ".xterm-rows")

    terminal = browser.current_url
    for _ in range(7):
        browser.switch_to.new_window("tab")
        browser.get(terminal)
        sees("54", ".xterm-rows")
    assert_no_errors()


def outdated_plans():
    """The apps are shop and blog."""
    plans = {
        "/ui/app/shop/change?do=rollback": "Roll back shop",
        "/ui/app/shop/change?do=remove": "Remove shop",
        "/ui/change?do=back&name=shop": "Roll back shop",
    }
    for number, (path, title) in enumerate(plans.items()):
        visit(path)
        sees(title, "button.primary")
        regrow("env", "set", "--app", "shop", f"GREETING={number}")
        click(title)
        sees("the plan is outdated")
        assert is_settled() and site() == f"one {number}"
    visit("/ui/change?do=back&name=shop")
    click("Roll back shop")
    until("a current plan is carried out", lambda: site() == "one 1")
    assert is_settled()

    regrow("app", "rename", "store", "--app", "shop")
    # The page's view of the cluster can be a moment behind the command.
    until("the page knows the new name", lambda: visit("/ui/app/store/change?do=scale&group=web&size=1") or count("form.confirm"))
    regrow("app", "rename", "shop", "--app", "store")
    regrow("app", "rename", "store", "--app", "blog")
    click("Scale web to 1")
    until("the app of the plan is scaled", lambda: "apps/shop/scale" in regrow("audit"))


def long_log():
    """It adds the group worker to the app in ./shop."""

    def write_lines(mark, number):
        site(f"/broken-{mark}?[1-{number}]")
        sees(f"/broken-{mark}?{number}\n", "#log")

    def top_line():
        script = """const box = log.getBoundingClientRect();
                    return document.caretPositionFromPoint(box.left + 40, box.top + 20).offsetNode.textContent"""
        return browser.execute_script(script)

    visit("/ui/app/shop/logs")
    sees("started", "#log")
    spec = Path("shop/regrow.yaml")
    spec.write_text(spec.read_text().replace("groups: {", "groups: {worker: {command: [sh, -c, 'echo waiting; exec sleep 9999']}, "))
    regrow("deploy", "-C", "shop")
    sees("shop-worker-0 | waiting", "#log")

    for burst in range(5):
        write_lines(burst, 420)
    browser.execute_script("log.scrollTop = log.scrollHeight / 2")
    read_line = top_line()
    assert "/broken-2?" in read_line, read_line
    write_lines("more", 100)
    assert top_line() == read_line
    assert_no_errors()


def every_page():
    """`sys.argv[3]` names the cluster's state. The further arguments are the pages beside those of every cluster."""
    state = sys.argv[3]
    for path in ["", "ui/routes", "ui/services", "ui/nodes", "ui/jobs", "ui/logs", "ui/events", "ui/search?q=o", *sys.argv[4:]]:
        visit(f"/{path}")
        sees("Regrow", "footer")
        assert "Not Found" not in browser.title, path
        if count("#log"):
            until(f"the output of {path}", lambda: text("#log"))
        inspect(f"{state}-" + "".join(letter if letter.isalnum() else "-" for letter in path.removeprefix("ui/") or "overview"))
    if state == "healthy":
        visit("/ui/app/shop/terminal")
        click("Open a shell")
        type_in_terminal("ls -l --color")
        sees("total", ".xterm-rows")
        inspect("terminal")
        browser.get("https://admin.test/")
        sees("Log in to Regrow")
        inspect("login")
    assert_accessible()
    assert_no_errors()


browser.get(sys.argv[2])
until("the page", lambda: "/ui/open" not in browser.current_url)
SCENES = {
    "everyday": everyday,
    "viewer": viewer,
    "databases": databases,
    "mishaps": mishaps,
    "outdated-plans": outdated_plans,
    "long-log": long_log,
    "every-page": every_page,
}
SCENES[sys.argv[1]]()
