"""Headless Chromium, driven by Selenium through chromedriver.

    with Browser() as browser, browser.tab(server.url) as tab:
        tab.click("nav a", "Console")
        tab.type("PING", "Enter")
        tab.wait_for_text(".log", "PONG")

A tab fails at the end of its `with` block if the page has logged an error. This includes any
request to another origin, which its Content-Security-Policy refuses. Only the newest open tab can
be used.
"""

import contextlib
import os
import signal
import subprocess
import tempfile

from programs import find
from quoin import die_with_parent, free_port, wait_for
from web import try_get

try:
    from selenium import webdriver
    from selenium.common import exceptions
    from selenium.webdriver.chromium.remote_connection import ChromiumRemoteConnection
    from selenium.webdriver.support.ui import Select, WebDriverWait
except ImportError:  # The first tier collects all tests, but lacks this package.
    webdriver = None

SECONDS = 60
FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--disable-component-update",
         "--disable-extensions", "--disable-breakpad", "--disable-dev-shm-usage",
         "--no-proxy-server", "--hide-scrollbars",
         "--remote-debugging-pipe",  # Chromium ends with the pipe, also if the test is killed.
         # Otherwise Chromium starts more processes, for its own user interface and as spares.
         "--disable-features=PreloadTopChromeWebUI,InitialWebUI,WebUIOmniboxPopup,"
         "WebUIOmniboxAimPopup,SpareRendererForSitePerProcess",
         "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]

# `find` returns the first visible element that matches and contains the text.
EVALUATE = """
const all = (selector, text = "") => [...document.querySelectorAll(selector)]
  .filter((element) => element.checkVisibility() && element.textContent.includes(text));
const find = (selector, text) => all(selector, text)[0];
const given = arguments[1];
return eval(arguments[0]);
"""


class Browser(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        assert webdriver, "Selenium is missing: deps/install full installs it"
        try:
            self.driver = self._connect(self._start_chromedriver())
        except BaseException:
            self.close()
            raise

    def _start_chromedriver(self):
        """The class Service of Selenium would leave the process behind if the test is killed."""
        home = self.enter_context(
            tempfile.TemporaryDirectory(prefix="quoin-test-", ignore_cleanup_errors=True))
        port = free_port()
        process = self.enter_context(subprocess.Popen(
            [find("chromedriver"), f"--port={port}"], stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL, preexec_fn=die_with_parent, start_new_session=True,
            env={**os.environ, "TMPDIR": home, "XDG_CONFIG_HOME": home}))
        self.callback(os.killpg, process.pid, signal.SIGKILL)
        wait_for(lambda: try_get(port, "/status"), SECONDS, "chromedriver")
        return f"http://127.0.0.1:{port}"

    def _connect(self, url):
        options = webdriver.ChromeOptions()
        options.binary_location = find("chromium")
        options.accept_insecure_certs = True
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        options.set_capability("timeouts", {"script": SECONDS * 1000})
        # Chromium does not start as root with its sandbox.
        for flag in FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else []):
            options.add_argument(flag)
        connection = ChromiumRemoteConnection(url, "goog", "chrome", ignore_proxy=True)
        self.callback(connection.close)
        return webdriver.Remote(connection, options=options)

    def tab(self, url, **how):
        return Tab(self.driver, url, **how)


def is_problem(entry):
    """Chromium logs each response such as 401, which the page expects and handles. It also requests
    the icon at times of its own choice, at which the server may be stopped."""
    url, _, text = entry["message"].partition(" ")
    if entry.get("source") == "network":
        is_lost_icon = url.endswith("/icon.svg") and "net::" in text
        return not url.endswith(("/resp", "/ready", "/login", "/logout")) and not is_lost_icon
    return entry["level"] == "SEVERE" or entry.get("source") == "console-api"


class Tab:
    """`script` runs in each document before its own scripts."""

    def __init__(self, driver, url, width=1280, height=800, dark=False, script=""):
        self.driver = driver
        self.is_checked = True  # False: the page is expected to cause problems
        self.previous = driver.current_window_handle
        driver.switch_to.new_window("tab")
        self.call("Page.addScriptToEvaluateOnNewDocument", source=script)
        self.resize(width, height)
        self.prefer_dark(dark)
        driver.get(url)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        text = self.run("document.body?.innerText ?? ''")
        self.driver.close()
        self.driver.switch_to.window(self.previous)
        log = self.driver.execute("getLog", {"type": "browser"})["value"]
        problems = list(filter(is_problem, log))
        if kind is not None:
            print("\n".join(f"page: {line}" for line in text[:3000].splitlines() if line))
        assert not (self.is_checked and problems), problems[:5]

    def call(self, method, **parameters):
        """A command of DevTools, for what WebDriver lacks."""
        request = {"cmd": method, "params": parameters}
        return self.driver.execute("executeCdpCommand", request)["value"]

    def _retry(self, action, what):
        """The page may replace or cover an element at any time, and a reload aborts scripts."""
        passing = (exceptions.StaleElementReferenceException, exceptions.JavascriptException,
                   exceptions.ElementClickInterceptedException,
                   exceptions.ElementNotInteractableException, exceptions.TimeoutException)
        return WebDriverWait(self.driver, SECONDS, 0.03, passing).until(lambda _: action(), what)

    # --- Looking ---

    def run(self, expression, *arguments):
        """Evaluates JavaScript, in which `all`, `find` and the array `given` are defined."""
        return self.driver.execute_script(EVALUATE, expression, list(arguments))

    def wait(self, expression, *arguments):
        """Returns the first true value of the expression."""
        return self._retry(lambda: self.run(expression, *arguments), f"{expression} {arguments}")

    def wait_for_text(self, selector, *texts):
        """Waits for a visible element that contains all texts."""
        self.wait("all(given[0]).some((element) => "
                  "given[1].every((text) => element.textContent.includes(text)))", selector, texts)

    def texts(self, selector):
        return self.run("all(given[0]).map((element) => element.textContent)", selector)

    def screenshot(self):
        """The window as PNG."""
        return self.driver.get_screenshot_as_png()

    # --- Acting ---

    def resize(self, width, height):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height,
                  deviceScaleFactor=1, mobile=False)

    def prefer_dark(self, dark):
        self.call("Emulation.setEmulatedMedia", features=[
            {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}])

    def click(self, selector, text=""):
        self._retry(lambda: self.wait("find(...given)", selector, text).click() or True,
                    f"a click on {selector} {text}")

    def choose(self, label, value):
        """Chooses an option of the <select> with this label."""
        select = Select(self.wait("find('label', given[0])?.control", label))
        self._retry(lambda: select.select_by_value(value) or True, f"the option {value}")

    def fill(self, selector, text, *keys):
        self.wait("const field = find(given[0]); field?.focus(); field?.select(); Boolean(field)",
                  selector)
        self.type(text, *keys)

    def type(self, text, *keys):
        """Pastes text at the focus, which is faster than a key for each character. Then presses
        keys."""
        self.call("Input.insertText", text=text)
        if keys:
            self.press(*keys)

    def press(self, *keys):
        """Each key is a character, or a name such as "Enter" or "ArrowUp"."""
        codes = [key if len(key) == 1 else getattr(webdriver.Keys, key.upper().replace("ARROW", ""))
                 for key in keys]
        webdriver.ActionChains(self.driver).send_keys(*codes).perform()
