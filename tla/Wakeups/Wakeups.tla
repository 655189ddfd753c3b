-------------------------------- MODULE Wakeups --------------------------------
(***************************************************************************)
(* This model describes BLPOP for keys in several shards: that no request  *)
(* stays blocked while one of its lists has an element.                    *)
(*                                                                         *)
(* An attempt locks all keys, and pops an element or leaves a waiter in    *)
(* the queue of each key.  So here it is one step.  Its participants       *)
(* unlock before the coordinator has their votes, so a WAKE can arrive     *)
(* before the request is blocked.  A leader wakes only the first waiter of *)
(* a key.  Waiters exist only in the memory of a leader.                   *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS
    Request,    \* a smaller number is an older request, which comes first in each queue
    Key,
    MaxPushes,
    MaxFaults,  \* the number of elections and disconnects together
    Gap         \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "waiters are left under the locks",
    "an early wake-up is kept",
    "an unused wake-up is passed on",
    "a new leader causes an attempt"}

Without(rule) == Gap = rule

VARIABLES
    size,       \* size[k]: the number of elements of the list
    queue,      \* queue[k]: the requests with a waiter at the present leader
    woken,      \* woken[k]: the waiters that have sent WAKE
    stage,      \* stage[r]: "ready", "voting", "blocked" or "ended"
    isWoken,    \* isWoken[r]: the coordinator has received WAKE since the attempt began
    wakes,      \* the requests for which a WAKE is under way
    pushes,
    faults

vars == <<size, queue, woken, stage, isWoken, wakes, pushes, faults>>

Init ==
    /\ size = [k \in Key |-> 0]
    /\ queue = [k \in Key |-> {}]
    /\ woken = [k \in Key |-> {}]
    /\ stage = [r \in Request |-> "ready"]
    /\ isWoken = [r \in Request |-> FALSE]
    /\ wakes = {}
    /\ pushes = 0
    /\ faults = 0

\* The first waiter of a key, as a set.
First(waiters) == {r \in waiters : \A q \in waiters : r <= q}

Push(k) ==
    /\ pushes < MaxPushes
    /\ pushes' = pushes + 1
    /\ size' = [size EXCEPT ![k] = @ + 1]
    /\ woken' = [woken EXCEPT ![k] = @ \cup First(queue[k])]
    /\ wakes' = wakes \cup (First(queue[k]) \ woken[k])
    /\ UNCHANGED <<queue, stage, isWoken, faults>>

Pop(r, k) ==
    /\ (stage[r] = "ready") /\ (size[k] > 0)
    /\ size' = [size EXCEPT ![k] = @ - 1]
    /\ stage' = [stage EXCEPT ![r] = "ended"]
    /\ UNCHANGED <<queue, woken, isWoken, wakes, pushes, faults>>

Await(r) ==
    /\ stage[r] = "ready"
    /\ \A k \in Key : size[k] = 0
    /\ stage' = [stage EXCEPT ![r] = "voting"]
    /\ isWoken' = [isWoken EXCEPT ![r] = FALSE]
    /\ queue' = IF Without("waiters are left under the locks") THEN queue ELSE [k \in Key |-> queue[k] \cup {r}]
    /\ woken' = [k \in Key |-> woken[k] \ {r}]
    /\ UNCHANGED <<size, wakes, pushes, faults>>

Block(r) ==
    /\ stage[r] = "voting"
    /\ stage' = [stage EXCEPT ![r] = IF isWoken[r] /\ ~Without("an early wake-up is kept") THEN "ready" ELSE "blocked"]
    /\ queue' = IF Without("waiters are left under the locks") THEN [k \in Key |-> queue[k] \cup {r}] ELSE queue
    /\ UNCHANGED <<size, woken, isWoken, wakes, pushes, faults>>

TakeWake(r) ==
    /\ r \in wakes
    /\ wakes' = wakes \ {r}
    /\ isWoken' = [isWoken EXCEPT ![r] = stage[r] = "voting"]
    /\ stage' = [stage EXCEPT ![r] = IF @ = "blocked" THEN "ready" ELSE @]
    /\ UNCHANGED <<size, queue, woken, pushes, faults>>

Successor(r, k) == IF (size[k] = 0) \/ Without("an unused wake-up is passed on") THEN {} ELSE First(queue[k] \ {r})

\* The leader receives TXN_ENDS_WAIT, or loses the link to the coordinator.
EndWaiter(r, k) ==
    /\ (stage[r] = "ended") /\ (r \in queue[k])
    /\ queue' = [queue EXCEPT ![k] = @ \ {r}]
    /\ woken' = [woken EXCEPT ![k] = (@ \ {r}) \cup Successor(r, k)]
    /\ wakes' = wakes \cup (Successor(r, k) \ woken[k])
    /\ UNCHANGED <<size, stage, isWoken, pushes, faults>>

Disconnect(r) ==
    /\ (faults < MaxFaults) /\ (stage[r] \in {"ready", "blocked"})
    /\ faults' = faults + 1
    /\ stage' = [stage EXCEPT ![r] = "ended"]
    /\ UNCHANGED <<size, queue, woken, isWoken, wakes, pushes>>

\* A coordinator learns later of the new leader, and treats this like a WAKE.
Elect(k) ==
    /\ faults < MaxFaults
    /\ faults' = faults + 1
    /\ queue' = [queue EXCEPT ![k] = {}]
    /\ woken' = [woken EXCEPT ![k] = {}]
    /\ wakes' = IF Without("a new leader causes an attempt") THEN wakes ELSE wakes \cup queue[k]
    /\ UNCHANGED <<size, stage, isWoken, pushes>>

Next ==
    \/ \E k \in Key : Push(k) \/ Elect(k)
    \/ \E r \in Request : Await(r) \/ Block(r) \/ TakeWake(r) \/ Disconnect(r)
    \/ \E r \in Request, k \in Key : Pop(r, k) \/ EndWaiter(r, k)

\* ----------------------------------------------------------------- properties
\* Nothing happens any more without a new request or a fault.
IsQuiet ==
    /\ wakes = {}
    /\ \A r \in Request : stage[r] \in {"blocked", "ended"}
    /\ \A k \in Key : \A r \in queue[k] : stage[r] # "ended"

NoWakeupIsLost == IsQuiet => (\A r \in Request : \A k \in Key : (stage[r] = "blocked") => (size[k] = 0))
===============================================================================
