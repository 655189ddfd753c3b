"""Headless Chromium, driven through the pipe of its DevTools protocol.

    with Browser() as browser, browser.tab(server.url) as tab:
        tab.click("nav a", "Console")
        tab.type("PING", "Enter")
        tab.wait_for_text(".log", "PONG")

A tab fails at the end of its `with` block if the page has logged an error, or has requested
anything from another origin.
"""

import base64
import fcntl
import json
import os
import select
import signal
import subprocess
import tempfile
import time
import urllib.parse

from programs import find
from quoin import die_with_parent

SECONDS = 60
FLAGS = ["--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-quic",
         "--no-first-run", "--disable-background-networking", "--disable-component-update",
         "--disable-sync", "--disable-extensions", "--disable-breakpad", "--disable-dev-shm-usage",
         "--no-proxy-server", "--hide-scrollbars", "--no-startup-window",
         # Otherwise Chromium starts more processes, for its own user interface and as spares.
         "--disable-features=PreloadTopChromeWebUI,InitialWebUI,WebUIOmniboxPopup,"
         "WebUIOmniboxAimPopup,SpareRendererForSitePerProcess",
         "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27, "ArrowLeft": 37, "ArrowUp": 38,
             "ArrowRight": 39, "ArrowDown": 40}

# `find` returns the first visible element that matches and contains the text.
HELPERS = """
const all = (selector, text = "") => [...document.querySelectorAll(selector)]
  .filter((element) => element.checkVisibility() && element.textContent.includes(text));
const find = (selector, text) => all(selector, text)[0];
"""


class Browser:
    def __init__(self):
        self.profile = tempfile.TemporaryDirectory(prefix="quoin-test-", ignore_cleanup_errors=True)
        self.output = tempfile.TemporaryFile()
        self.received, self.last_id, self.tabs = b"", 0, {}
        their_input, self.requests = os.pipe()
        self.responses, their_output = os.pipe()

        def prepare():  # Chromium reads from descriptor 3 and writes to descriptor 4.
            die_with_parent()
            copies = [fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 5)
                      for fd in (their_input, their_output)]
            for copy, fd in zip(copies, (3, 4)):
                os.dup2(copy, fd)

        # Chromium does not start as root with its sandbox.
        flags = FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else [])
        self.process = subprocess.Popen(
            [find("chromium"), *flags, f"--user-data-dir={self.profile.name}"],
            stdin=subprocess.DEVNULL, stdout=self.output, stderr=self.output, close_fds=False,
            preexec_fn=prepare, start_new_session=True,
            env={**os.environ, "TMPDIR": self.profile.name, "XDG_CONFIG_HOME": self.profile.name})
        os.close(their_input)
        os.close(their_output)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.profile.cleanup()

    def tab(self, url, **how):
        return Tab(self, url, **how)

    def call(self, method, session=None, **parameters):
        """Returns the result. Passes the events that arrive meanwhile to their tabs."""
        self.last_id += 1
        request = {"id": self.last_id, "method": method, "params": parameters,
                   **({"sessionId": session} if session else {})}
        data = json.dumps(request).encode() + b"\0"
        while data:
            data = data[os.write(self.requests, data):]
        while (message := self._receive()).get("id") != self.last_id:
            if "method" in message and message.get("sessionId") in self.tabs:
                self.tabs[message["sessionId"]].handle_event(message["method"], message["params"])
        if "error" in message:
            raise CallFailed(f"{method}: {message['error']}")
        return message["result"]

    def _receive(self):
        while b"\0" not in self.received:
            is_ready = select.select([self.responses], [], [], SECONDS)[0]
            data = os.read(self.responses, 1 << 20) if is_ready else b""
            if not data:
                self.output.seek(0)
                raise AssertionError(f"Chromium does not answer: {self.output.read()[-2000:]}")
            self.received += data
        message, self.received = self.received.split(b"\0", 1)
        return json.loads(message)


class CallFailed(Exception):
    """Chromium has refused a call, for example because the page is being replaced."""


class Tab:
    """`script` runs in each document before its own scripts."""

    def __init__(self, browser, url, width=1280, height=800, dark=False, script=""):
        self.browser = browser
        self.origin = urllib.parse.urlsplit(url).netloc
        self.problems = []
        self.is_checked = True  # False: the page is expected to cause problems
        self.target = browser.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = browser.call("Target.attachToTarget", targetId=self.target,
                                    flatten=True)["sessionId"]
        browser.tabs[self.session] = self
        for domain in ("Page", "Runtime", "Log", "Network"):
            self.call(f"{domain}.enable")
        self.call("Page.addScriptToEvaluateOnNewDocument", source=script)
        self.resize(width, height)
        self.prefer_dark(dark)
        self.call("Page.navigate", url=url)
        self.wait("location.href !== 'about:blank' && document.readyState === 'complete'")

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        text = self.run("document.body?.innerText ?? ''")
        self.browser.call("Target.closeTarget", targetId=self.target)
        del self.browser.tabs[self.session]
        if kind is not None:
            print("\n".join(f"page: {line}" for line in text[:3000].splitlines() if line))
        assert not (self.is_checked and self.problems), self.problems[:5]

    def call(self, method, **parameters):
        return self.browser.call(method, self.session, **parameters)

    def handle_event(self, method, event):
        if method == "Runtime.exceptionThrown":
            self.problems.append(event["exceptionDetails"])
        elif method == "Runtime.consoleAPICalled":
            self.problems.append(event["args"])
        elif method == "Log.entryAdded" and event["entry"]["level"] == "error":
            # Chromium logs each response such as 401, which the page expects and handles. It also
            # requests the icon at times of its own choice, at which the server may be stopped.
            url, text = event["entry"].get("url", ""), event["entry"]["text"]
            is_lost_icon = url.endswith("/icon.svg") and "net::" in text
            if not url.endswith(("/resp", "/ready")) and not is_lost_icon:
                self.problems.append(event["entry"])
        elif method == "Network.requestWillBeSent":
            url = urllib.parse.urlsplit(event["request"]["url"])
            if url.scheme != "data" and url.netloc != self.origin:
                self.problems.append(f"a request to {url.geturl()}")

    # --- Looking ---

    def run(self, expression, *arguments):
        """Evaluates JavaScript, in which `all`, `find` and the array `given` are defined."""
        source = f"{{ {HELPERS} const given = {json.dumps(arguments)}; {expression} }}"
        answer = self.call("Runtime.evaluate", expression=source, returnByValue=True,
                           awaitPromise=True)
        assert "exceptionDetails" not in answer, answer["exceptionDetails"]
        return answer["result"].get("value")

    def wait(self, expression, *arguments):
        """Returns the first true value of the expression."""
        deadline = time.monotonic() + SECONDS
        while True:
            try:
                if value := self.run(expression, *arguments):
                    return value
            except CallFailed:
                pass
            assert time.monotonic() < deadline, f"not true in {SECONDS} s: {expression} {arguments}"
            time.sleep(0.03)

    def wait_for_text(self, selector, *texts):
        """Waits for a visible element that contains all texts."""
        self.wait("all(given[0]).some((element) => "
                  "given[1].every((text) => element.textContent.includes(text)))", selector, texts)

    def texts(self, selector):
        return self.run("all(given[0]).map((element) => element.textContent)", selector)

    def screenshot(self):
        """The window as PNG."""
        return base64.b64decode(self.call("Page.captureScreenshot")["data"])

    # --- Acting ---

    def resize(self, width, height):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height,
                  deviceScaleFactor=1, mobile=False)

    def prefer_dark(self, dark):
        self.call("Emulation.setEmulatedMedia", features=[
            {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}])

    def click(self, selector, text=""):
        """The page may move the element at any time, so this does not use its coordinates."""
        self.wait("const found = find(...given); found?.focus(); found?.click(); Boolean(found)",
                  selector, text)

    def choose(self, label, value):
        """Chooses an option of the <select> with this label."""
        self.wait("const select = find('label', given[0])?.control; "
                  "if (select) select.value = given[1]; select?.value === given[1] && "
                  "select.dispatchEvent(new Event('change'))", label, value)

    def fill(self, selector, text, *keys):
        self.wait("const field = find(given[0]); field?.focus(); field?.select(); Boolean(field)",
                  selector)
        self.type(text, *keys)

    def type(self, text, *keys):
        """Inserts text at the focus, and then presses keys."""
        self.call("Input.insertText", text=text)
        self.press(*keys)

    def press(self, *keys):
        for key in keys:
            event = {"key": key, "windowsVirtualKeyCode": KEY_CODES.get(key, 0)}
            text = "\r" if key == "Enter" else "" if key in KEY_CODES else key
            self.call("Input.dispatchKeyEvent", type="keyDown", text=text, **event)
            self.call("Input.dispatchKeyEvent", type="keyUp", **event)
