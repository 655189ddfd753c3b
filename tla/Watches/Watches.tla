-------------------------------- MODULE Watches --------------------------------
(***************************************************************************)
(* This model describes WATCH for keys in several shards.  One client      *)
(* watches each key at its leader, reads it, and sends EXEC.  Meanwhile    *)
(* plain commands and the participants of other transactions change the    *)
(* keys, and leaders change.  A watch exists only in the memory of a       *)
(* leader.                                                                 *)
(*                                                                         *)
(* EXEC is a transaction with a participant for each watched key.  This    *)
(* model takes from the model Transactions that it fails if it loses a     *)
(* lock.                                                                   *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS
    Key,
    MaxFaults,  \* the number of writes and elections together
    Gap         \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "EXEC locks the watched keys",
    "a part notifies the watches",
    "reads wait for prepared parts",
    "an unknown watch fails"}

Without(rule) == Gap = rule

VARIABLES
    version,    \* version[k]: the number of writes that have taken effect
    part,       \* part[k]: the participant of another transaction: "none", "locked" or "prepared"
    watch,      \* watch[k]: "none", "clean" or "dirty", at the present leader
    step,       \* step[k]: what the client has done: "nothing", "watched", "read" or "checked"
    seen,       \* seen[k]: the version that the client has read
    result,     \* of EXEC: "none", "nil", "executed", or "wrong" if a key had another version
    faults

vars == <<version, part, watch, step, seen, result, faults>>

Init ==
    /\ version = [k \in Key |-> 0]
    /\ part = [k \in Key |-> "none"]
    /\ watch = [k \in Key |-> "none"]
    /\ step = [k \in Key |-> "nothing"]
    /\ seen = [k \in Key |-> 0]
    /\ result = "none"
    /\ faults = 0

Notified(k) == [watch EXCEPT ![k] = IF @ = "clean" THEN "dirty" ELSE @]
IsLockedByExec(k) == (step[k] = "checked") /\ (result = "none") /\ ~Without("EXEC locks the watched keys")
MayWrite(k) == (faults < MaxFaults) /\ (part[k] = "none") /\ ~IsLockedByExec(k)

\* ----------------------------------------------------------------- the client
\* The model lets WATCH pass a lock: the read after it waits.
Watch(k) ==
    /\ step[k] = "nothing"
    /\ step' = [step EXCEPT ![k] = "watched"]
    /\ watch' = [watch EXCEPT ![k] = "clean"]
    /\ UNCHANGED <<version, part, seen, result, faults>>

Read(k) ==
    /\ step[k] = "watched"
    /\ (part[k] = "none") \/ Without("reads wait for prepared parts")
    /\ step' = [step EXCEPT ![k] = "read"]
    /\ seen' = [seen EXCEPT ![k] = version[k]]
    /\ UNCHANGED <<version, part, watch, result, faults>>

\* A step of EXEC locks the key, and checks its watch.
Check(k) ==
    /\ (result = "none") /\ (step[k] = "read") /\ (part[k] = "none")
    /\ \A j \in Key : step[j] \in {"read", "checked"}
    /\ step' = [step EXCEPT ![k] = "checked"]
    /\ result' = IF (watch[k] = "clean") \/ ((watch[k] = "none") /\ Without("an unknown watch fails"))
                 THEN "none" ELSE "nil"
    /\ UNCHANGED <<version, part, watch, seen, faults>>

Execute ==
    /\ result = "none"
    /\ \A k \in Key : step[k] = "checked"
    /\ result' = IF seen = version THEN "executed" ELSE "wrong"
    /\ UNCHANGED <<version, part, watch, step, seen, faults>>

\* ------------------------------------------------------------------ the others
Write(k) ==
    /\ MayWrite(k)
    /\ faults' = faults + 1
    /\ version' = [version EXCEPT ![k] = @ + 1]
    /\ watch' = Notified(k)
    /\ UNCHANGED <<part, step, seen, result>>

Lock(k) ==
    /\ MayWrite(k)
    /\ faults' = faults + 1
    /\ part' = [part EXCEPT ![k] = "locked"]
    /\ UNCHANGED <<version, watch, step, seen, result>>

\* The finish does not notify: it may follow the reply, and a WATCH that this reply has caused.
Prepare(k) ==
    /\ part[k] = "locked"
    /\ part' = [part EXCEPT ![k] = "prepared"]
    /\ watch' = IF Without("a part notifies the watches") THEN watch ELSE Notified(k)
    /\ UNCHANGED <<version, step, seen, result, faults>>

Finish(k, commits) ==
    /\ (part[k] = "prepared") \/ ((part[k] = "locked") /\ ~commits)
    /\ part' = [part EXCEPT ![k] = "none"]
    /\ version' = [version EXCEPT ![k] = IF commits THEN @ + 1 ELSE @]
    /\ UNCHANGED <<watch, step, seen, result, faults>>

\* If EXEC loses its lock, it checks the key again.
Elect(k) ==
    /\ faults < MaxFaults
    /\ faults' = faults + 1
    /\ watch' = [watch EXCEPT ![k] = "none"]
    /\ part' = [part EXCEPT ![k] = IF @ = "locked" THEN "none" ELSE @]
    /\ step' = [step EXCEPT ![k] = IF @ = "checked" THEN "read" ELSE @]
    /\ UNCHANGED <<version, seen, result>>

Next ==
    \/ \E k \in Key : Watch(k) \/ Read(k) \/ Check(k) \/ Write(k) \/ Lock(k) \/ Prepare(k) \/ Elect(k)
    \/ \E k \in Key, commits \in {TRUE, FALSE} : Finish(k, commits)
    \/ Execute

\* ----------------------------------------------------------------- properties
NoUpdateIsLost == result # "wrong"
===============================================================================
