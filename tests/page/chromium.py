"""Starts Chromium, and has the steps that the scenes share."""

import atexit
import os
import subprocess
import time
from pathlib import Path

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By

REGROW = os.environ.get("REGROW", "regrow")
SCRIPT = "<script id=injected>alert(1)</script>"
WIDE, PHONE = (1400, 1000), (390, 844)


def regrow(*words):
    return subprocess.check_output([REGROW, *words], text=True).strip()


def until(what, look, seconds=60):
    """Elements are replaced while the page is live, so a look that fails is repeated too."""
    end, last = time.monotonic() + seconds, None
    while time.monotonic() < end:
        try:
            if found := look():
                return found
        except WebDriverException as error:
            last = error.msg
        time.sleep(0.1)
    raise SystemExit(f"never: {what} ({last})\n{browser.current_url}\n{text('body')[:3000]}")


def text(selector):
    return browser.execute_script("return document.querySelector(arguments[0])?.innerText ?? ''", selector)


def count(selector):
    return len(browser.find_elements(By.CSS_SELECTOR, selector))


def sees(words, selector="body", seconds=60):
    until(f"{words!r} in {selector}", lambda: words in text(selector), seconds)
    assert count("#injected") == 0


def click(label, within=""):
    """`within`: the XPath of a part of the page."""
    path = f"{within}//*[self::a or self::button or self::summary][normalize-space()='{label}']"
    until(f"a click on {label}", lambda: browser.find_element(By.XPATH, path).click() or True)


def enter(name, keys):
    def attempt():
        field = browser.find_element(By.CSS_SELECTOR, f"[name='{name}']:not(#search)")
        field.click()
        field.clear()
        field.send_keys(keys)
        return True

    until(f"the field {name}", attempt)


def assert_no_errors():
    errors = [entry for entry in browser.get_log("browser") if entry["source"] in ("javascript", "security") and entry["level"] == "SEVERE"]
    assert not errors, errors


def resize(size):
    metrics = {"width": size[0], "height": size[1], "deviceScaleFactor": 1, "mobile": False}
    browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)


def inspect(name):
    """Checks the page with axe, wide and light, and narrow and dark. With SCREENSHOTS=FOLDER, it also saves all four forms."""
    folder = os.environ.get("SCREENSHOTS")
    forms = [(WIDE, "dark"), (PHONE, "light")] if folder else []
    browser.execute_script(Path(os.environ["AXE"], "node_modules/axe-core/axe.min.js").read_text())
    for size, scheme in [*forms, (PHONE, "dark"), (WIDE, "light")]:
        resize(size)
        browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]})
        until(f"{name} fits {size}", lambda size=size: browser.execute_script("return document.documentElement.scrollWidth") <= size[0], 5)
        found = browser.execute_async_script("axe.run({resultTypes: ['violations']}).then((all) => arguments[0](all.violations))")
        serious = [(rule["id"], [node["html"][:200] for node in rule["nodes"][:3]]) for rule in found if rule["impact"] in ("serious", "critical")]
        problems.extend(f"{name}, {size[0]} px, {scheme}: {rule}" for rule in serious)
        if folder:
            resize((size[0], max(size[1] // 2, browser.execute_script("return document.body.scrollHeight"))))
            browser.save_screenshot(f"{folder}/{name}-{size[0]}-{scheme}.png")
            resize(size)


def assert_accessible():
    assert not problems, "\n".join(problems)


problems = []
options = webdriver.ChromeOptions()
options.accept_insecure_certs = True
options.add_experimental_option("prefs", {"download.default_directory": os.getcwd()})
for flag in ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server", "--window-size=1400,1000",
             "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"]:
    options.add_argument(flag)
browser = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
atexit.register(browser.quit)
