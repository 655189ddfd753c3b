------------------------------ MODULE ChangeOrder ------------------------------
(***************************************************************************)
(* This model describes how one time orders the logs of all shards (L15).  *)
(* Cuts, backups, the change stream and replica reads rely on this order.  *)
(*                                                                         *)
(* Each entry has a later time than the entry before it, and than the      *)
(* entry whose message has caused it.  Otherwise clocks are arbitrary.  So *)
(* it makes no difference which leader proposes an entry.                  *)
(*                                                                         *)
(* There is one transaction, which shard 1 decides and shard 2 prepares.   *)
(* It writes the only key of both.  Each entry is committed in one step:   *)
(* the model Transactions has the entries that are lost.  The invariants   *)
(* are the readers: they examine each time and each pair of log positions. *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    MaxTime,
    MaxWrites,     \* writes that use one shard
    Gap            \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "the decision follows the votes",
    "the finish follows the decision",
    "the deletion follows the finish",
    "cuts have the decided parts",
    "cuts lack the undecided parts",
    "the decision has all changes",
    "watermarks come from the log",
    "replicas wait for named entries"}

Without(rule) == Gap = rule

VARIABLES
    log,        \* log[s]: the committed entries [kind, time]
    watermark   \* watermark[s]: the newest one that shard s has reported

vars == <<log, watermark>>

Shard == {1, 2}
Time == 1..MaxTime

\* The kinds of entries are "write", "prepare" (puts the P row), "decide" (puts the D row and the
\* changes of shard 1), "finish" or "abort" (delete the P row), and "delete" (deletes the D row).
Indexes(s, kind) == {i \in 1..Len(log[s]) : log[s][i].kind = kind}
Has(s, kind) == Indexes(s, kind) # {}
HasAt(s, kind, time) == \E i \in Indexes(s, kind) : log[s][i].time <= time
HasIn(s, kind, count) == \E i \in Indexes(s, kind) : i <= count
Last(s) == IF Len(log[s]) = 0 THEN 0 ELSE log[s][Len(log[s])].time

Init ==
    /\ log = [s \in Shard |-> <<>>]
    /\ watermark = [s \in Shard |-> 0]

Entry(s, kind, time) ==
    /\ time > Last(s)
    /\ log' = [log EXCEPT ![s] = Append(@, [kind |-> kind, time |-> time, after |-> watermark[s]])]
    /\ UNCHANGED watermark

IsPrepared == Has(2, "prepare") /\ ~Has(2, "finish") /\ ~Has(2, "abort")
IsLocked(s) == IsPrepared /\ ((s = 2) \/ ~Has(1, "decide"))

Write(s, time) ==
    /\ Cardinality(Indexes(1, "write")) + Cardinality(Indexes(2, "write")) < MaxWrites
    /\ ~IsLocked(s)
    /\ Entry(s, "write", time)

Prepare(time) ==
    /\ ~Has(2, "prepare")
    /\ Entry(2, "prepare", time)

Decide(time) ==
    /\ IsPrepared
    /\ ~Has(1, "decide")
    /\ HasAt(2, "prepare", time - 1) \/ Without("the decision follows the votes")
    /\ Entry(1, "decide", time)

Abort(time) ==
    /\ IsPrepared
    /\ ~Has(1, "decide")
    /\ Entry(2, "abort", time)

Finish(time) ==
    /\ IsPrepared
    /\ Has(1, "decide")
    /\ HasAt(1, "decide", time - 1) \/ Without("the finish follows the decision")
    /\ Entry(2, "finish", time)

Delete(time) ==
    /\ Has(2, "finish")
    /\ ~Has(1, "delete")
    /\ HasAt(2, "finish", time - 1) \/ Without("the deletion follows the finish")
    /\ Entry(1, "delete", time)

\* The clock of a leader may be ahead of its log, but the next leader does not have this clock.
\* One report is enough to show this.
Report(s) ==
    /\ \A other \in Shard : watermark[other] = 0
    /\ watermark' = [watermark EXCEPT ![s] = IF Without("watermarks come from the log") THEN Last(s) + 1 ELSE Last(s)]
    /\ UNCHANGED log

Next ==
    \/ \E s \in Shard, time \in Time : Write(s, time)
    \/ \E time \in Time : Prepare(time) \/ Decide(time) \/ Abort(time) \/ Finish(time) \/ Delete(time)
    \/ \E s \in Shard : Report(s)

\* ----------------------------------------------------------------- invariants
TypeOK == \A s \in Shard : Last(s) <= MaxTime

\* A reader that has passed a watermark misses nothing. So it can resume from this time alone.
WatermarksHold == \A s \in Shard : \A i \in 1..Len(log[s]) : log[s][i].time > log[s][i].after

HasDRow(time) == HasAt(1, "decide", time) /\ ~HasAt(1, "delete", time)
HasPRow(time) == HasAt(2, "prepare", time) /\ ~HasAt(2, "finish", time) /\ ~HasAt(2, "abort", time)
TakesPart(time) ==
    (HasDRow(time) /\ ~Without("cuts have the decided parts")) \/ Without("cuts lack the undecided parts")

\* Whether the cut at this time has the change that the transaction makes in a shard.
CutHas(s, time) ==
    IF s = 1 THEN HasAt(1, "decide", time)
    ELSE HasAt(2, "finish", time) \/ (HasPRow(time) /\ TakesPart(time))

\* Whether a C row up to this time has that change.
StreamHas(s, time) ==
    IF (s = 2) /\ Without("the decision has all changes") THEN HasAt(2, "finish", time)
    ELSE HasAt(1, "decide", time)

\* Empty entries can move the watermarks to any time, so the invariants examine all times.
CutsAreAtomic == \A time \in Time : CutHas(1, time) = CutHas(2, time)

\* A stream that begins at a cut neither lacks nor repeats the transaction, and never divides it.
StreamsContinueCuts == \A s \in Shard : \A time \in Time : StreamHas(s, time) = CutHas(s, time)

\* The stream is sorted by time, and still has the changes of the key of shard 2 in their order.
KeysKeepTheirOrder ==
    \A i \in Indexes(2, "write") : \A d \in Indexes(1, "decide") :
        IF HasIn(2, "prepare", i) THEN log[2][i].time > log[1][d].time ELSE log[2][i].time < log[1][d].time

\* A node has applied `first` and `second` entries of the two logs. If a client can have read the
\* new value of one key there, the replica of the other key does not return the old value.
Waits == ~Without("replicas wait for named entries")
ReplicasAreAtomic ==
    \A first \in 0..Len(log[1]) : \A second \in 0..Len(log[2]) :
        LET isFirstNew == HasIn(1, "decide", first)
            isSecondNew == HasIn(2, "finish", second)
            isSecondLocked == HasIn(2, "prepare", second) /\ ~isSecondNew
            firstAnswers == ~(Waits /\ isSecondNew /\ ~isFirstNew)
            secondAnswers == ~isSecondLocked /\ ~(Waits /\ isFirstNew /\ ~HasIn(2, "prepare", second))
        IN (firstAnswers /\ secondAnswers) => (isFirstNew = isSecondNew)
===============================================================================
