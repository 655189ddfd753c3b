------------------------------- MODULE Divergence -------------------------------
(***************************************************************************)
(* This model describes three nodes of which any may lose acknowledged     *)
(* entries, so that a later leader lacks what another node has applied.    *)
(*                                                                         *)
(* An entry has a term and a stamp.  Stamps are unique and rise with time. *)
(* A node applies an entry as soon as it knows that it is committed, and   *)
(* may have flushed and compacted it at once.  So `rows' is the sequence   *)
(* of its committed entries, of which a follower can compare only the last *)
(* one.  `log' is the rows, followed by the uncommitted entries.           *)
(*                                                                         *)
(* Node 1 leads term 1 at the beginning.  The nodes 1 and 3 lose all their *)
(* entries once.  With old copies they also lose their terms.  They are    *)
(* alike then, so node 3 never campaigns.                                  *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    MaxTerm,
    MaxStamp,   \* the number of entries that are ever written
    Fault,      \* "power cut" or "old copies"
    Gap         \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "committed entries are compared",
    "stamps are compared",
    "the snapshot ends after the log",
    "a quorum accepts the leader first"}

Without(rule) == Gap = rule
Node == {1, 2, 3}

VARIABLES
    log,        \* log[n]: a sequence of entries
    applied,    \* applied[n]: the length of the rows
    term,
    leads,      \* leads[n]: the node is the leader of term[n]
    diverged,   \* diverged[n]: the node has diverged from the leader of term[n]
    written,    \* written[s]: the log of the leader after it has appended the entry with stamp s
    lost,       \* the fault has happened
    kept,       \* the rows of the newest commit after the fault
    wentBack    \* a snapshot has decreased an applied index

vars == <<log, applied, term, leads, diverged, written, lost, kept, wentBack>>

Init ==
    /\ log = [n \in Node |-> <<>>]
    /\ applied = [n \in Node |-> 0]
    /\ term = [n \in Node |-> 1]
    /\ leads = [n \in Node |-> n = 1]
    /\ diverged = [n \in Node |-> FALSE]
    /\ written = <<>>
    /\ lost = FALSE
    /\ kept = <<>>
    /\ wentBack = FALSE

Prefix(s, count) == SubSeq(s, 1, count)
Rows(n) == Prefix(log[n], applied[n])
Begins(s, with) == IF Len(with) <= Len(s) THEN Prefix(s, Len(with)) = with ELSE FALSE
LastTerm(s) == IF Len(s) = 0 THEN 0 ELSE s[Len(s)].term
IsUpToDate(s, other) ==
    (LastTerm(s) > LastTerm(other)) \/ ((LastTerm(s) = LastTerm(other)) /\ (Len(s) >= Len(other)))
Reaches(l, f) == leads[l] /\ (l # f) /\ (term[f] <= term[l]) /\ ~(leads[f] /\ (term[f] = term[l]))
\* A leader begins with an entry of its term, and sends nothing before that.
MayAppend(l, f) == Reaches(l, f) /\ (LastTerm(log[l]) = term[l]) /\ ~(diverged[f] /\ (term[f] = term[l]))

\* ------------------------------------------------------------------------ Raft
Elect(c, v) ==
    /\ (c # v) /\ (c # 3) /\ lost /\ (term[c] < MaxTerm) /\ (term[v] <= term[c])
    /\ IsUpToDate(log[c], log[v])
    /\ term' = [n \in Node |-> IF n \in {c, v} THEN term[c] + 1 ELSE term[n]]
    /\ leads' = [leads EXCEPT ![c] = TRUE, ![v] = FALSE]
    /\ diverged' = [diverged EXCEPT ![c] = FALSE, ![v] = FALSE]
    /\ UNCHANGED <<log, applied, written, lost, kept, wentBack>>

Write(l) ==
    /\ leads[l] /\ (Len(written) < MaxStamp)
    /\ log' = [log EXCEPT ![l] = Append(@, [term |-> term[l], stamp |-> Len(written) + 1])]
    /\ written' = Append(written, Append(log[l], [term |-> term[l], stamp |-> Len(written) + 1]))
    /\ UNCHANGED <<applied, term, leads, diverged, lost, kept, wentBack>>

Common(l, f) == {i \in 1..Len(log[l]) : i <= Len(log[f])}
\* The follower keeps its rows, and the entries that have the terms of the leader's.
Keeps(l, f, i) ==
    IF i > Len(log[f]) THEN FALSE ELSE (i <= applied[f]) \/ (log[f][i].term = log[l][i].term)
Merged(l, f) ==
    IF \A i \in 1..Len(log[l]) : Keeps(l, f, i) THEN log[f]
    ELSE [i \in 1..Len(log[l]) |-> IF Keeps(l, f, i) THEN log[f][i] ELSE log[l][i]]

ContradictsTerms(l, f) ==
    IF applied[f] = 0 THEN FALSE
    ELSE IF Len(log[l]) < applied[f] THEN LastTerm(log[l]) > LastTerm(Rows(f))
    ELSE log[l][applied[f]].term # LastTerm(Rows(f))
ContradictsStamps(l, f) ==
    \/ \E i \in Common(l, f) : (log[f][i].term = log[l][i].term) /\ (log[f][i] # log[l][i])
    \/ \E i \in Common(l, f) :
           IF i <= applied[f] THEN log[l][i].stamp > log[f][applied[f]].stamp ELSE FALSE
Contradicts(l, f) ==
    \/ ContradictsTerms(l, f) /\ ~Without("committed entries are compared")
    \/ ContradictsStamps(l, f) /\ (Fault = "old copies") /\ ~Without("stamps are compared")

Follow(l, f) ==
    /\ term' = [term EXCEPT ![f] = term[l]]
    /\ leads' = [leads EXCEPT ![f] = FALSE]

\* The follower acknowledges the whole log, so that it is committed.  The follower may learn that.
Replicate(l, f, learns) ==
    /\ MayAppend(l, f) /\ ~Contradicts(l, f) /\ (lost \/ (f = 2))
    /\ Follow(l, f)
    /\ log' = [log EXCEPT ![f] = Merged(l, f)]
    /\ applied' = [n \in Node |->
           IF ((n = l) \/ ((n = f) /\ learns)) /\ (applied[n] < Len(log[l])) THEN Len(log[l]) ELSE applied[n]]
    /\ diverged' = [diverged EXCEPT ![f] = FALSE]
    /\ kept' = IF lost /\ learns THEN log[l] ELSE kept
    /\ UNCHANGED <<written, lost, wentBack>>

\* -------------------------------------------------------------------- the rule
Diverge(l, f) ==
    /\ MayAppend(l, f) /\ Contradicts(l, f)
    /\ Follow(l, f)
    /\ diverged' = [diverged EXCEPT ![f] = TRUE]
    /\ UNCHANGED <<log, applied, written, lost, kept, wentBack>>

Install(l, f) ==
    /\ Reaches(l, f) /\ diverged[f] /\ (term[f] = term[l])
    /\ (applied[l] > Len(log[f])) \/ Without("the snapshot ends after the log")
    /\ (LastTerm(Rows(l)) = term[l]) \/ Without("a quorum accepts the leader first")
    /\ log' = [log EXCEPT ![f] = Rows(l)]
    /\ applied' = [applied EXCEPT ![f] = applied[l]]
    /\ diverged' = [diverged EXCEPT ![f] = FALSE]
    /\ wentBack' = (wentBack \/ (applied[l] < applied[f]))
    /\ UNCHANGED <<term, leads, written, lost, kept>>

\* ------------------------------------------------------------------- the fault
Lose ==
    /\ ~lost /\ (applied[2] > 0) /\ (Len(written) = Len(log[2]))
    /\ lost' = TRUE
    /\ log' = [log EXCEPT ![1] = <<>>, ![3] = <<>>]
    /\ applied' = [applied EXCEPT ![1] = 0, ![3] = 0]
    /\ term' = IF Fault = "old copies" THEN [term EXCEPT ![1] = 0, ![3] = 0] ELSE term
    /\ leads' = [n \in Node |-> FALSE]
    /\ UNCHANGED <<diverged, written, kept, wentBack>>

Next ==
    \/ \E a \in Node, b \in Node : Elect(a, b)
    \/ \E a \in Node : Write(a)
    \/ \E a \in Node, b \in Node, learns \in BOOLEAN : Replicate(a, b, learns)
    \/ \E a \in Node, b \in Node : Diverge(a, b)
    \/ \E a \in Node, b \in Node : Install(a, b)
    \/ Lose

\* ------------------------------------------------------------------ invariants
\* No node has entries of one history after those of another.
OneHistory == \A n \in Node : IF Len(log[n]) = 0 THEN TRUE ELSE log[n] = written[log[n][Len(log[n])].stamp]

\* What a majority has applied after the fault stays in the rows of a majority.
NewWritesStay == Cardinality({n \in Node : Begins(Rows(n), kept)}) >= 2

AppliedNeverDecreases == ~wentBack
================================================================================
