"""Debian's Chromium, driven as a user would drive it: by the texts that the page shows.

The page's test, its benchmark and its screenshots use it. Every step waits for its element, with a deadline.

SPDX-License-Identifier: Apache-2.0
"""
import functools

from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By

from harness import POLL_S, containing, eventually, playground

TIMEOUT_S = 90
soon = functools.partial(eventually, within_s=TIMEOUT_S, every_s=POLL_S)  # the page shows some states only briefly


def link(*options):
    return playground("ui", *options).split()[-1]


class Browser(webdriver.Chrome):
    def __init__(self, *arguments):
        options = webdriver.ChromeOptions()
        # Chromium's sandbox refuses to run as root.
        for argument in ("--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
                         "--hide-scrollbars", "--window-size=1280,900", *arguments):
            options.add_argument(argument)
        options.set_capability("goog:loggingPrefs", {"browser": "SEVERE"})
        super().__init__(service=Service("/usr/bin/chromedriver"), options=options)

    def log_in(self, address):
        self.get("about:blank")
        self.get(address)
        self.sees("live", ".top")

    def go(self, view):
        """Returns when the former view is gone."""
        self.execute_async_script("""const [hash, done] = arguments;
            if (location.hash === hash) done();
            addEventListener("hashchange", () => setTimeout(done), {once: true});
            location.hash = hash;""", "#/" + view)

    def text(self, selector="body"):
        return self.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map((one) => one.innerText).join('\\n')", selector)

    def sees(self, text, selector="body"):
        soon(lambda: self.text(selector), containing(text))

    def counts(self, number, selector):
        soon(lambda: len(self.find_elements(By.CSS_SELECTOR, selector)), number)

    def click(self, text, selector="main button, main a"):
        def attempt():
            found = self.execute_script("""return [...document.querySelectorAll(arguments[1])]
                .find((one) => one.innerText === arguments[0] && !one.disabled)""", text, selector)
            try:
                return found.click() if found else repr(self.text())
            except StaleElementReferenceException:
                return "it was replaced"
        soon(attempt, None)

    def type(self, *keys):
        """Types into the element that has the focus."""
        webdriver.ActionChains(self).send_keys(*keys).perform()

    def paste(self, selector, text):
        """Replaces the text of a field."""
        self.counts(1, selector)
        self.execute_script("const field = document.querySelector(arguments[0]); field.focus(); field.select()", selector)
        self.execute_cdp_cmd("Input.insertText", {"text": text})

    def value(self, selector, name="value"):
        self.counts(1, selector)
        return self.find_element(By.CSS_SELECTOR, selector).get_property(name)

    def pick(self, path):
        """Chooses a file in the view's first picker."""
        self.find_element(By.CSS_SELECTOR, "input[type=file]").send_keys(path)

    def emulate(self, width, height, theme="light", scale=1):
        self.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                             {"width": width, "height": height, "deviceScaleFactor": scale, "mobile": False})
        self.execute_cdp_cmd("Emulation.setEmulatedMedia",
                             {"features": [{"name": "prefers-color-scheme", "value": theme}]})

    def errors(self):
        """Exceptions and breaches of the content security policy since the last call."""
        return [entry["message"] for entry in self.get_log("browser") if entry["source"] != "network"]
