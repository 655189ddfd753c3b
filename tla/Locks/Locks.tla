--------------------------------- MODULE Locks ---------------------------------
(***************************************************************************)
(* This model describes the locks of transactions (src/exec/txn/locks.h):  *)
(* that nothing deadlocks or starves, although a script finds out only     *)
(* while it runs which keys it needs.                                      *)
(*                                                                         *)
(* A client sends one request after the other.  A request asks for any     *)
(* locks in any order, and may need an exclusive lock on a key that it has *)
(* read.  It waits only for younger holders.  At any other conflict it     *)
(* releases all locks, waits for the refused one, and starts again with    *)
(* its old age.  The next attempt may need other keys, because the data    *)
(* have changed.  A script that starts in one shard without locks, and is  *)
(* undone, is a request that has not asked for a lock yet.                 *)
(*                                                                         *)
(* FLUSHALL locks whole shards, one after the other, and so does KEYS      *)
(* inside MULTI.  KEYS alone needs a shard in the shared mode, and nothing *)
(* else.  The lock of a shard conflicts with the locks of its keys.        *)
(*                                                                         *)
(* Leaders, logs and values are in the model Transactions.                 *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Client,
    Key,
    Shard,  \* the shards that can be locked as a whole: {}, {11} or {11, 12}
    Modes,  \* the locks that requests use: 1 is shared, 2 is exclusive
    Gap     \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "a write needs an exclusive lock",
    "the younger one gives up",
    "a request waits for older ones only without locks",
    "a request keeps its age",
    "older waiters go first",
    "a shard is locked only when its keys are free",
    "keys are not locked past an older waiter for their shard"}

Without(rule) == Gap = rule

VARIABLES
    ages,   \* the clients that have a request, the oldest first
    held,   \* held[c][k]: the mode of the lock of a key or shard, or 0
    wanted  \* wanted[c]: the [key, mode] that the request needs next, or Nothing

vars == <<ages, held, wanted>>

Nothing == [key |-> 0, mode |-> 0]
Lock == Key \cup Shard
NoLocks == [k \in Lock |-> 0]

ShardOf(key) == IF (key = 2) /\ (12 \in Shard) THEN 12 ELSE 11
Covers(outer, inner) == (outer \in Shard) /\ (inner \in Key) /\ (ShardOf(inner) = outer)
Overlap(a, b) == (a = b) \/ Covers(a, b) \/ Covers(b, a)

Init ==
    /\ ages = <<>>
    /\ held = [c \in Client |-> NoLocks]
    /\ wanted = [c \in Client |-> Nothing]

Runs(c) == \E i \in 1..Len(ages) : ages[i] = c
IsOlder(d, c) == \E i \in 1..Len(ages) : \E j \in 1..Len(ages) : (i < j) /\ (ages[i] = d) /\ (ages[j] = c)
AgesWithout(c) == SelectSeq(ages, LAMBDA d : d # c)

\* Two locks conflict unless both are shared.
Holders(c) ==
    {d \in Client \ {c} : \E k \in Lock :
        /\ (held[d][k] + wanted[c].mode) > 2
        /\ Overlap(k, wanted[c].key)
        /\ ~(Without("a shard is locked only when its keys are free") /\ Covers(wanted[c].key, k))}

\* A request that has such a lock in the shard passes a waiter for the shard, whom it delays anyway.
PassesWaiterForShard(c, s) ==
    /\ Covers(s, wanted[c].key)
    /\ \/ Without("keys are not locked past an older waiter for their shard")
       \/ \E k \in Key : Covers(s, k) /\ (held[c][k] >= wanted[c].mode)

Waiters(c) ==
    IF Without("older waiters go first") THEN {}
    ELSE {d \in Client :
        /\ IsOlder(d, c) /\ ((wanted[d].mode + wanted[c].mode) > 2)
        /\ Overlap(wanted[d].key, wanted[c].key)
        /\ ~PassesWaiterForShard(c, wanted[d].key)}

Arrive(c, k, mode) ==
    /\ ~Runs(c)
    /\ ages' = Append(ages, c)
    /\ wanted' = [wanted EXCEPT ![c] = [key |-> k, mode |-> mode]]
    /\ UNCHANGED held

\* The script executes its next command. A participant locks either keys or its whole shard.
Ask(c, k, mode) ==
    /\ Runs(c) /\ (wanted[c] = Nothing)
    /\ held[c][k] < mode
    /\ \A l \in Lock \ {k} : Overlap(k, l) => (held[c][l] = 0)
    /\ (k \in Shard) => (mode = 2)
    /\ \A s \in Shard : held[c][s] # 1
    /\ wanted' = [wanted EXCEPT ![c] = [key |-> k, mode |-> mode]]
    /\ UNCHANGED <<ages, held>>

Grant(c) ==
    /\ wanted[c] # Nothing
    /\ \/ (Holders(c) \cup Waiters(c)) = {}
       \/ Without("a write needs an exclusive lock") /\ (held[c][wanted[c].key] > 0)
    /\ held' = [held EXCEPT ![c][wanted[c].key] = wanted[c].mode]
    /\ wanted' = [wanted EXCEPT ![c] = Nothing]
    /\ UNCHANGED ages

\* The next attempt begins with the refused lock. It has no other lock, so it may wait for anybody.
Die(c) ==
    /\ (wanted[c] # Nothing) /\ (held[c] # NoLocks)
    /\ ~Without("the younger one gives up")
    /\ \E d \in (Holders(c) \cup Waiters(c)) : IsOlder(d, c)
    /\ held' = [held EXCEPT ![c] = [k \in Lock |->
           IF Without("a request waits for older ones only without locks") /\ (k # wanted[c].key)
           THEN held[c][k] ELSE 0]]
    /\ ages' = IF Without("a request keeps its age") THEN Append(AgesWithout(c), c) ELSE ages
    /\ UNCHANGED wanted

End(c) ==
    /\ Runs(c) /\ (wanted[c] = Nothing)
    /\ ages' = AgesWithout(c)
    /\ held' = [held EXCEPT ![c] = NoLocks]
    /\ UNCHANGED wanted

Next ==
    \/ \E c \in Client, k \in Lock, mode \in Modes : Arrive(c, k, mode) \/ Ask(c, k, mode)
    \/ \E c \in Client : Grant(c) \/ Die(c) \/ End(c)

Progress(c) == Grant(c) \/ Die(c) \/ End(c)

\* The configurations have the clients 1 and 2, and maybe 3.
FairSpec == Init /\ [][Next]_vars /\ WF_vars(Progress(1)) /\ WF_vars(Progress(2))
    /\ WF_vars(\E c \in Client \ {1, 2} : Progress(c))

\* ----------------------------------------------------------------- properties
WritersAreAlone ==
    \A k \in Lock : \A l \in Lock : \A c \in Client : \A d \in Client \ {c} :
        Overlap(k, l) => ((held[c][k] + held[d][l]) <= 2)

\* The clients are alike, so no request of any client deadlocks or starves.
RequestsEnd == []<>(~Runs(1))
===============================================================================
