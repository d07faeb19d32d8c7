# SPDX-License-Identifier: Apache-2.0
"""Headless Chromium, driven by Selenium."""

import contextlib
import importlib.util
import shutil

from waiting import PATIENCE_SECONDS, wait_until

# Chromium's sandbox does not run as root. The resolver rule keeps the browser's background services off the network.
FLAGS = ["--headless=new", "--no-sandbox", "--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


def why_not():
    if shutil.which("chromedriver") and importlib.util.find_spec("selenium"):
        return None
    return "no browser (Debian: chromium, chromium-driver and python3-selenium)"


class Browser:
    def __init__(self):
        from selenium import webdriver
        from selenium.webdriver.chrome.service import Service

        options = webdriver.ChromeOptions()
        for flag in FLAGS:
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
        self.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        self.driver.set_script_timeout(PATIENCE_SECONDS)
        self.resize(1280, 900)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.driver.quit()

    def resize(self, width, height):
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)

    def prefer(self, scheme):
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def open(self, url):
        """Loads the page again, even if only the fragment differs."""
        self.driver.get("about:blank")
        self.driver.get(url)

    @contextlib.contextmanager
    def preloading(self, source):
        """Runs a script at the start of each page that is opened meanwhile."""
        script = self.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": source})
        try:
            yield
        finally:
            self.driver.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", script)

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def go(self, fragment):
        self.run("location.hash = arguments[0]", fragment)

    def texts(self, selector):
        """Returns the visible text of each matching element, with single spaces."""
        found = self.run("return [...document.querySelectorAll(arguments[0])].map(element => element.innerText)", selector)
        return [" ".join(text.split()) for text in found]

    def text(self, selector="body"):
        return " ".join(self.texts(selector))

    def wait(self, what, claim):
        return wait_until(lambda: f"{what}; the page shows: {self.text()[:3000]}; errors: {self.errors()}", claim)

    def wait_text(self, selector, *parts):
        self.wait(f"{selector} has {parts}", lambda: (text := self.text(selector)) and all(part in text for part in parts))

    def wait_texts(self, selector, expected):
        self.wait(f"{selector} are {expected}", lambda: self.texts(selector) == expected)

    def click(self, selector, text=""):
        script = """const element = [...document.querySelectorAll(arguments[0])].find(each => each.innerText.includes(arguments[1]));
                    element?.click();
                    return Boolean(element);"""
        self.wait(f"there is {selector} with {text!r}", lambda: self.run(script, selector, text))

    def type(self, selector, text):
        (element,) = self.wait(f"there is {selector}", lambda: self.driver.find_elements("css selector", selector))
        element.clear()
        element.send_keys(text)

    def press(self, keys):
        self.driver.switch_to.active_element.send_keys(keys)

    def log_in(self, user, password="secret"):
        self.type("[name=user]", user)
        self.type("[name=password]", password + "\n")

    def errors(self):
        """Returns the exceptions and policy violations since the last call. Failed requests are not among them."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["level"] == "SEVERE" and entry["source"] != "network"]
