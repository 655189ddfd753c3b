------------------------------- MODULE Epochs -------------------------------
(***************************************************************************)
(* This model describes three nodes of a cache, which lose their memory    *)
(* when they restart (law L18).                                            *)
(*                                                                         *)
(* The cache has one key, whose values are rising numbers; 0 is no value.  *)
(* Each write also changes a user, whom the journal keeps.  A commit and   *)
(* an election are single steps of two nodes.  `follows' stands for the    *)
(* term: it is the leader to which a node has made its newest promise.     *)
(* All nodes have the value 1 at the beginning, and node 1 leads.          *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS
    MaxValue,
    MaxEpoch,
    MaxRestarts,
    Gap         \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "restarted nodes do not vote",
    "a refill has all acknowledged entries",
    "survivors discard their data",
    "users are in the journal",
    "silent nodes are awaited"}

VARIABLES
    value, user, epoch, lost, follows,  \* of each node
    newest, newestEpoch,                \* the last acknowledged write
    restarts,
    hadLoss                             \* at some moment, a majority had no memory

Without(rule) == Gap = rule
Nodes == 1..3

Init ==
    /\ value = [n \in Nodes |-> 1]
    /\ user = [n \in Nodes |-> 1]
    /\ epoch = [n \in Nodes |-> 1]
    /\ lost = {}
    /\ follows = [n \in Nodes |-> 1]
    /\ newest = 1
    /\ newestEpoch = 1
    /\ restarts = 0
    /\ hadLoss = FALSE

Linked(a, b) == a # b /\ epoch[a] = epoch[b]
Confirms(f, l) == Linked(f, l) /\ follows[l] = l /\ follows[f] = l
Serves(l) == \E f \in Nodes : Confirms(f, l)

Write(l, f) ==
    /\ Confirms(f, l)
    /\ newest < MaxValue
    /\ newest' = newest + 1
    /\ newestEpoch' = epoch[l]
    /\ value' = [value EXCEPT ![l] = newest + 1, ![f] = newest + 1]
    /\ user' = [user EXCEPT ![l] = newest + 1, ![f] = newest + 1]
    /\ UNCHANGED <<epoch, lost, follows, restarts, hadLoss>>

\* Without values, only the journals distinguish two logs.
IsUpToDate(c, v) == IF value[c] = 0 THEN value[v] = 0 /\ user[c] >= user[v] ELSE value[c] >= value[v]

Elect(c, v) ==
    /\ Linked(c, v)
    /\ ~Serves(c)
    /\ c \notin lost
    /\ (v \notin lost \/ Without("restarted nodes do not vote"))
    /\ IsUpToDate(c, v)
    /\ follows' = [n \in Nodes |-> IF n = c \/ n = v THEN c ELSE 0]
    /\ value' = [value EXCEPT ![v] = value[c]]
    /\ user' = [user EXCEPT ![v] = user[c]]
    /\ UNCHANGED <<epoch, lost, newest, newestEpoch, restarts, hadLoss>>

Restart(n) ==
    /\ restarts < MaxRestarts
    /\ n \notin lost
    /\ restarts' = restarts + 1
    /\ lost' = lost \cup {n}
    /\ hadLoss' = (hadLoss \/ lost # {})
    /\ value' = [value EXCEPT ![n] = 0]
    /\ user' = [user EXCEPT ![n] = IF Without("users are in the journal") THEN 1 ELSE user[n]]
    /\ follows' = [follows EXCEPT ![n] = 0]
    /\ UNCHANGED <<epoch, newest, newestEpoch>>

Refill(l, n) ==
    /\ Linked(l, n)
    /\ Serves(l)
    /\ n \in lost
    /\ lost' = lost \ {n}
    /\ value' = [value EXCEPT ![n] = IF Without("a refill has all acknowledged entries") THEN 1 ELSE value[l]]
    /\ user' = [user EXCEPT ![n] = user[l]]
    /\ follows' = [follows EXCEPT ![n] = l]
    /\ UNCHANGED <<epoch, newest, newestEpoch, restarts, hadLoss>>

Enter(n, next) ==
    /\ epoch' = [epoch EXCEPT ![n] = next]
    /\ lost' = lost \ {n}
    /\ value' = [value EXCEPT ![n] = IF Without("survivors discard their data") THEN value[n] ELSE 0]
    /\ follows' = [follows EXCEPT ![n] = 0]
    /\ UNCHANGED <<user, newest, newestEpoch, restarts, hadLoss>>

Poll(n, v) ==
    /\ Linked(n, v)
    /\ epoch[n] < MaxEpoch
    /\ n \in lost
    /\ (v \in lost \/ Without("silent nodes are awaited"))
    /\ Enter(n, epoch[n] + 1)

Meet(n, other) ==
    /\ epoch[other] > epoch[n]
    /\ Enter(n, epoch[other])

Next ==
    \/ \E a \in Nodes : Restart(a)
    \/ \E a \in Nodes, b \in Nodes : Write(a, b)
    \/ \E a \in Nodes, b \in Nodes : Elect(a, b)
    \/ \E a \in Nodes, b \in Nodes : Refill(a, b)
    \/ \E a \in Nodes, b \in Nodes : Poll(a, b)
    \/ \E a \in Nodes, b \in Nodes : Meet(a, b)

NeverGoesBack ==
    \A l \in Nodes : Serves(l) => (value[l] = newest \/ (value[l] = 0 /\ epoch[l] > newestEpoch))
KeepsUsers == \A l \in Nodes : Serves(l) => user[l] = newest
ForgetsOnlyAfterLoss == \A n \in Nodes : epoch[n] > 1 => hadLoss

=============================================================================
