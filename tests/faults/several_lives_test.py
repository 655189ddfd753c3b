"""Random commands to a reference, which goes on living, and to a Quoin that passes from life to
life: the replies must be equal.

A case takes the commands of protocol/differential.py and puts lives among them (lib/lives.py):
clean restarts, kill -9, power cuts, values that left memory; other leaders, members that are
replaced or get all rows sent. All connections end there, at both servers, so that MULTI, WATCH and
SELECT do.
Between the lives few keys are created and deleted many times (lib/churn.py), and all databases are
read now and then. Cases follow each other in the same directories, so that these grow old, too.

Behind each case figures of INFO, descriptors and files are held to what the keys need, then all
keys are deleted, and nothing of them may be left in memory or in LevelDB (lib/bounds.py).

A difference is shrunk on new servers, lives included, unless it shows only in an old directory.
"""

import pytest

import differential
from churn import CHURNS, churn, flood
from differential import CONNECTIONS, Draw, first_difference, state_of
from families import _valkey
from lives import Alone, Three, draw_life
from options import OPTIONS
from quoin import Server, StartFailed
from resp import ConnectionClosed, Error, encode

pytestmark = pytest.mark.modes(paged="full")

SHRINK_SECONDS = 120
CASE_COMMANDS = 400
# Their replies tell how many nodes there are.
OF_ONE = {"WAIT"}
# Steps that are no command of a connection. A reload takes all values from Quoin's memory, and only
# from there: at the reference it would end every WATCH.
LIFE, RELOAD, LOOK, CHURN, FLOOD = "life", "reload", "look", "churn", "flood"
# What a cluster answers when its leader was lost without our doing. The case is begun again.
DISTURBED = (b"MOVED", b"CLUSTERDOWN", b"TRYAGAIN", b"INDETERMINATE")


class Disturbed(Exception):
    """The leader changed in the middle of a batch, as it may on a busy machine."""


# --- Cases ----------------------------------------------------------------------------------------

def draw_case(seed, lives):
    """[(connection or kind, words), …], from the seed alone."""
    draw = Draw(seed)
    steps = [step for step in draw.case(CASE_COMMANDS) if str(step[1][0]).upper() not in OF_ONE]
    found = []
    while steps:
        size = draw.random.randint(10, 80)
        found += steps[:size]
        steps = steps[size:]
        found += pass_on(draw, lives) if steps else []
    # What these leave behind no later life can hide.
    return found + [(FLOOD, [])] * draw.chance(0.5) + [(CHURN, [kind, 5, 3]) for kind in CHURNS]


def pass_on(draw, lives):
    """What happens between two parts of a case."""
    if draw.chance(0.2):
        return draw_churn(draw, 0.4) + [(RELOAD, [])]
    steps = draw_churn(draw, 0.3) + [(LIFE, list(draw_life(draw.random, lives)))]
    steps += draw_churn(draw, 0.3)
    if draw.chance(0.3):
        steps.append((LOOK, [draw.one([[0, 1], [0, 1], list(range(16))])]))
    return steps + [(connection, draw.hello()) for connection in range(CONNECTIONS)]


def draw_churn(draw, chance):
    if not draw.chance(chance):
        return []
    keys, rounds = draw.one([(300, 1), (12, 5), (12, 15), (1, 50)])
    return [(CHURN, [draw.one(list(CHURNS)), keys, rounds])]


# --- Playing them ---------------------------------------------------------------------------------

class Reference:
    """It has one life only."""

    def __init__(self, server):
        self.server = server

    def client(self):
        return self.server.client(timeout=120)

    def live(self, *_):
        pass

    def reload(self, client):
        pass

    def settle(self):
        pass


class Stage:
    """The connections of one case at one world."""

    def __init__(self, world):
        self.world = world
        self.clients = {}

    def client(self, name):
        if name not in self.clients:
            self.clients[name] = self.world.client()
        return self.clients[name]

    def close(self):
        for client in self.clients.values():
            client.close()
        self.clients = {}

    def play(self, steps):
        """The replies of all steps from empty databases, and what these hold afterwards."""
        self.client("control")("FLUSHALL")
        replies = []
        try:
            while len(replies) < len(steps):
                replies += self.next_replies(steps[len(replies):len(replies) + differential.BATCH])
            self.world.settle()
            self.close()
            return replies + state_of(self.client("control"))
        finally:
            self.close()

    def next_replies(self, steps):
        """Of the first one, or of the requests of one connection that travel together."""
        who, words = steps[0]
        if who == LIFE:
            self.close()
            self.world.live(*words)
            return [None]
        if who == RELOAD:
            self.world.reload(self.client("control"))
            return [None]
        if who == LOOK:
            return [state_of(self.client("control"), *words)]
        if who == CHURN:
            return [churn(self.client("churn"), *words)]
        if who == FLOOD:
            return [flood(self.client("churn"))]
        count = next((at for at, step in enumerate(steps) if step[0] != who), len(steps))
        client = self.client(who)
        client.send_raw(b"".join(encode(*words) for _, words in steps[:count]))
        return [client.read() for _ in range(count)]


def by_connection(steps):
    """The steps with a number for each connection that there was: a life begins new ones."""
    lives, found = 0, []
    for who, words in steps:
        lives += who == LIFE
        found.append((who if isinstance(who, str) else who + CONNECTIONS * lives,
                      [who] if isinstance(who, str) else words))
    return found


class Lives(differential.Pair):
    """differential.Pair, which shrinks, over worlds instead of servers."""

    def __init__(self, redis, world):
        super().__init__(Reference(redis), world())
        self.make = world

    def renew(self):
        self.quoin.delete()
        self.quoin = self.make()

    def difference(self, steps, is_new=True):
        """(index, reply of the reference, of Quoin) or None; on new servers if is_new."""
        if is_new:
            self.renew()
        left = _valkey.reworded(Stage(self.redis).play(steps))
        right = self.play_undisturbed(steps)
        if isinstance(right, str):
            return len(steps), "a server that answers", right
        index = first_difference(by_connection(steps), left, right)
        return None if index is None else (index, left[index], right[index])

    def play_undisturbed(self, steps):
        """The replies, or what went wrong."""
        for _ in range(5):
            try:
                replies = Stage(self.quoin).play(steps)
                if not any(isinstance(reply, Error) and reply.startswith(DISTURBED)
                           for reply in replies):
                    self.quoin.check()
                    return replies
            except (StartFailed, AssertionError) as error:
                return f"{error}\n{self.quoin.last_words()}"
            except (ConnectionClosed, OSError) as error:
                if any(server.has_died() for server in self.quoin.servers()):
                    return f"{error}\n{self.quoin.last_words()}"
        return "the leader changed by itself in each of five attempts"


def check_world(world, count):
    count = (2 if OPTIONS.paged else count) * (6 if OPTIONS.soak else 1)
    with Server(target="redis") as redis:
        lives = Lives(redis, world)
        try:
            for case in differential.cases(count):
                check_case(lives, case, draw_case(f"{OPTIONS.seed}:{case}", world.LIVES))
        finally:
            lives.quoin.delete()


def check_case(lives, case, steps):
    if found := lives.difference(steps, is_new=False):
        if not (alone := lives.difference(steps)):
            differential.fail(steps, *found, None)
        shortest = lives.shrink(steps[:alone[0] + 1], SHRINK_SECONDS)
        again = lives.difference(shortest)
        differential.fail(shortest if again else steps, *(again or alone), case)


def test_the_check_of_a_server_without_keys_waits_for_a_long_sweep():
    with Alone() as world:
        with world.client() as client:
            client("FLUSHALL")
            client("SADD", "set", *(b"member %d" % i for i in range(50000)))
        world.check()


@pytest.mark.modes(direct="soak")
def test_a_node_alone_answers_alike_in_all_its_lives():
    check_world(Alone, 12)


@pytest.mark.modes(direct="soak")
def test_three_nodes_answer_alike_in_all_their_lives():
    check_world(Three, 8)
