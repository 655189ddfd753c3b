"""A cluster whose nodes have a sentinel-port.

    with SentinelCluster(3) as nodes:
        nodes[nodes.master()].kill()           # the node that all sentinels name
        with nodes.sentinel(2) as client:      # a connection to the sentinel-port of node 2
            ...
"""

from cluster import Cluster
from quoin import free_ports, wait_for
from resp import Client

NAME = "mymaster"
SECONDS = 30


class SentinelCluster(Cluster):
    def __init__(self, formed=3, count=None, **options):
        self.sentinel_ports = dict(enumerate(free_ports(count or formed), 1))
        super().__init__(formed, count, **options)

    def make(self, number, listed, **directives):
        return super().make(number, listed,
                            **{"sentinel_port": self.sentinel_ports[number], **directives})

    def sentinel(self, number, **how):
        return Client(self.sentinel_ports[number], **how)

    def ask_sentinel(self, number, *words):
        with self.sentinel(number, protocol=3) as client:
            return client("SENTINEL", *words)

    def named_by(self, number):
        """The number of the node that this node names, or None."""
        address = self.ask_sentinel(number, "GET-MASTER-ADDR-BY-NAME", NAME)
        return address and next(other for other in self.servers
                                if self.port(other) == int(address[1]))

    def flags(self, number, kind):
        """port -> flags of the REPLICAS or SENTINELS that this node lists."""
        instances = [instance.dict() for instance in self.ask_sentinel(number, kind, NAME)]
        return {int(instance[b"port"]): instance[b"flags"].decode() for instance in instances}

    def master(self, among=None):
        """Waits until these nodes, or all running ones, name the same one of them, and list the
        others as replicas that work. Returns its number."""
        numbers = among or self.running()

        def find():
            named = {self.named_by(number) for number in numbers}
            if len(named) != 1 or not named <= set(numbers):
                return None
            replicas = {self.port(number): "slave" for number in set(numbers) - named}
            return all(replicas.items() <= self.flags(number, "REPLICAS").items()
                       for number in numbers) and named.pop()
        return wait_for(find, SECONDS, "a master on which the sentinels agree")
