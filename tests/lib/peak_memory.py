"""The highest resident memory of a server while something happens."""

import threading


class PeakMemory:
    """`with PeakMemory(server) as peak:` samples the memory without mapped files, which VmHWM would
    include. Afterwards peak.size has the highest sample, in bytes."""

    def __init__(self, server):
        self.server = server
        self.size = server.rss_bytes("RssAnon")
        self.has_ended = threading.Event()
        self.thread = threading.Thread(target=self.sample)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.has_ended.set()
        self.thread.join()

    def sample(self):
        while not self.has_ended.wait(0.005):
            self.size = max(self.size, self.server.rss_bytes("RssAnon"))
