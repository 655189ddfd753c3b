"""Keys that come and go: what is created and deleted many times must leave nothing behind.

    replies = churn(client, "hashes", keys=12, rounds=30)
    replies = flood(client)

Each step of a key's life is a request of its own: what comes and goes within one is never in the
log. The keys of the last round stay.
"""

LONG = "x" * 2000

# A key k in round n, from its creation to its deletion.
CHURNS = {
    "strings": "SET k n|DEL k",
    "edited strings": "SET k LONG|SETRANGE k 1500 n|APPEND k n|DEL k",
    "long strings": "SETRANGE k 30000 n|SETRANGE k 9000 n|DEL k",
    "expiring": "SET k n EX 5000|PEXPIRE k 9000000|PEXPIREAT k 1",
    "hashes": "HSET k f n|HSET k g LONG h LONG|HDEL k f g h",
    "lists": "RPUSH k n LONG LONG|LPOP k 3",
    "sets": "SADD k n LONG|SREM k n LONG",
    "zsets": "ZADD k n m|ZADD k 5 LONG|ZPOPMIN k 2",
    "streams": "XADD k n-1 f LONG|XGROUP CREATE k g 0|UNLINK k",
    "renamed": "SET k n|RENAME k churn:renamed",
}

# More than a filter of FILTER_SMALL_SLOTS places has room for. When few of them are left it is too
# large, and a scan makes a new one while the others are being deleted (data/keyspace/filter.h).
MANY = 20000


def churn(client, kind, keys, rounds):
    names = [f"churn:{number}" for number in range(keys)]
    replies = client.pipeline(*[["DEL", name] for name in names])
    requests = [request.split() for request in CHURNS[kind].split("|")]
    for number in range(1, rounds + 1):
        words = {"n": str(number), "n-1": f"{number}-1", "LONG": LONG}
        for request in requests if number < rounds else requests[:-1]:
            replies += client.pipeline(*[[name if word == "k" else words.get(word, word)
                                          for word in request] for name in names])
    return replies


def flood(client):
    """Many keys at once, of which none stays."""
    names = [f"flood:{number}" for number in range(MANY)]
    replies = []
    for at in range(0, MANY, 1000):
        replies.append(client("MSET", *[word for name in names[at:at + 1000]
                                        for word in (name, 1)]))
    for at in range(0, MANY, 100):
        replies.append(client("DEL", *names[at:at + 100]))
    return replies
