"""Uses the web page in Chromium: browser.py SCENE, in the folder of a running agent. See browser.rs."""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

from chromium import REGROW, SCRIPT, assert_no_errors, browser, click, count, enter, regrow, sees, text, until
from selenium import webdriver

URL = os.environ["URL"]


def instances():
    return json.loads(regrow("status", "--json"))["groups"][0]["instances"]


def operator():
    browser.get(f"{URL}/ui/nodes")
    enter("token", regrow("token", "create", "ops", "--role", "operator") + "\n")
    sees("rack=<script")
    assert browser.execute_script("return document.cookie") == ""
    roll_out_and_failures()
    scale()
    job()
    click("Log out")
    enter("token", regrow("token", "create", "wall", "--role", "reader") + "\n")
    reader()
    assert_no_errors()


def roll_out_and_failures():
    # The roll-out waits at the first new instance, which cannot become healthy.
    sick = Path("sick-web-0")
    sick.write_text(SCRIPT)
    regrow("group", "replace", "web")
    browser.get(URL)
    browser.execute_script("window.sameDocument = true")
    sees("rolling out, 0 of 3 done")
    sick.unlink()
    regrow("status", "--wait", "60s")
    until("the roll-out ends", lambda: count("a.tile.good") == 3 and not count("progress"))

    sick.write_text(SCRIPT)
    sees(SCRIPT, "#problems")
    sick.unlink()
    until("it returns", lambda: not count(".problem.bad"))

    # The first restart is immediate, and the second waits.
    killed = None
    for _ in range(2):
        killed = until("it runs", lambda: (web := instances()[1])["healthy"] and web["pid"] != killed and web["pid"])
        os.kill(killed, signal.SIGKILL)
    sees("web-1 on n1 is backing off", "#problems")
    until("its tile is red", lambda: text("a.tile.bad") == "✕")
    click("Why")
    sees("killed by SIGKILL", "#problems details")
    assert browser.execute_script("return window.sameDocument")
    click("Restart…")
    sees("regrow group restart web-1")
    click("Restart web-1")
    sees("✓ healthy", "table")
    sees("<img src=x id=injected>", "#log")


def scale():
    webdriver.ActionChains(browser).send_keys("/web\n").perform()
    click("group/web")
    enter("size", "4\n")
    sees("regrow group scale web 4")
    sees("instance/web-3")
    assert len(instances()) == 3
    click("Scale web to 4")
    sees("web-3", "table")
    assert "/ui/change scale web" in regrow("audit", "--who", "token/ops")


def job():
    click("Jobs")
    sees(SCRIPT)
    click("count")
    enter("p.word", f"{SCRIPT}\n")
    sees(f"regrow job run count 'word={SCRIPT}'")
    sees("stage: live (the default)")
    click("Run count")
    sees(SCRIPT, "#log")
    sees("running", "table")
    Path("go").touch()
    sees("the end", "#log")
    sees("succeeded", "table")
    assert len(text("#log").splitlines()) <= 2000


def reader():
    sees("token/wall")
    browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": 400, "height": 800, "deviceScaleFactor": 1, "mobile": False})
    regrow("pause", SCRIPT)
    for path in ["group/web", "instance/web-0", "node/n1", "cluster/shop", "service/web", "services", "job/count", "jobs", "events", "../"]:
        browser.get(f"{URL}/ui/{path}")
        sees("paused", "header")
        assert "Not Found" not in browser.title and "/ui/change" not in browser.page_source, path
        assert browser.execute_script("return document.documentElement.scrollWidth") <= 400, path
    regrow("token", "revoke", "wall")
    sees("Log in to Regrow")


def at_provider(name):
    enter("login", name)
    enter("password", "any\n")
    click("Continue")


def single_sign_on():
    for name, result in [("guests-1", "no group of guests-1 has a role"), ("ops-1", "person/ops-1")]:
        browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
        browser.get(f"{URL}/ui/nodes")
        click("Use single sign-on")
        at_provider(name)
        sees(result)
    assert browser.current_url == f"{URL}/ui/nodes"
    assert "ops-1: operator, as a member of ops" in regrow("access", "who", "ops-1")
    spec = Path("regrow.yaml")
    spec.write_text(spec.read_text().replace("ops: operator, ", ""))
    regrow("apply")
    sees("Log in to Regrow")

    browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
    remote = [REGROW, "--agent", URL, "--tls-ca", "data/keys/ca.pem"]
    login = subprocess.Popen([*remote, "login"], stderr=subprocess.PIPE, text=True)
    page, code = re.match(r"Open (\S+) .* (\S+)", login.stderr.readline()).groups()
    browser.get(page)
    enter("user_code", f"{code}\n")
    sees("Confirm Device")
    click("Continue")
    at_provider("staff-1")
    assert "person/staff-1 (reader)" in login.communicate(timeout=60)[1]
    assert [subprocess.call([*remote, *words.split()]) for words in ("status", "pause why", "logout", "status")] == [0, 3, 0, 3]


{"operator": operator, "single_sign_on": single_sign_on}[sys.argv[1]]()
