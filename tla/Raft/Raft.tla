--------------------------------- MODULE Raft ---------------------------------
(***************************************************************************)
(* This model describes the Raft core in src/raft/core: elections,         *)
(* replication, commit and changes of the membership.  It follows Ongaro's *)
(* thesis and cites its sections.                                          *)
(*                                                                         *)
(* Each member uses the newest configuration in its log, even if it is not *)
(* committed (section 4.1).  A change of the configuration adds or removes *)
(* one voter.                                                              *)
(*                                                                         *)
(* A step of a quorum is atomic.  The model has no messages: a late        *)
(* message has the same effect as a step that is taken later, or never,    *)
(* because members refuse messages of old terms.  Votes and entries are    *)
(* stored before they are sent.  The only effect of a restart is therefore *)
(* that a leader loses its leadership.                                     *)
(*                                                                         *)
(* A member is a number and a disk (src/raft/membership/REJOIN.md).  A     *)
(* node with a new disk is another member, which begins with the first     *)
(* log.                                                                    *)
(*                                                                         *)
(* Time, leases and leadership transfers are in the module Lease.          *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Server,
    First,         \* the voters of the first configuration
    Changes,       \* the configurations that a leader may propose
    Candidates,    \* the members that may become candidates
    OldDisk,       \* empty, or the member whose disk was replaced; it may come back
    NewDisk,       \* empty, or the member that has the same number as OldDisk
    MaxTerm, MaxLog,
    Gap            \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "a quorum is a majority",
    "votes compare logs",
    "votes are stored",
    "acknowledged entries are stored",
    "changes follow the no-op",
    "one change is open",
    "answers name the disk",
    "candidates know their disk",
    "a disk is replaced in two changes",
    "old entries are not counted"}

Without(rule) == Gap = rule

VARIABLES
    term, role,
    log,       \* log[n]: entries [term, voters]; voters: the configuration from this entry on
    commit,    \* commit[n]: commit index of a leader; 0 for others
    noop,      \* noop[n]: index of the no-op of a leader; 0 for others
    chosen     \* [index, entry, leaderTerm] of every committed entry; only invariants read it

vars == <<term, role, log, commit, noop, chosen>>

Init ==
    /\ term = [n \in Server |-> 1]
    /\ role = [n \in Server |-> "follower"]
    /\ log = [n \in Server |-> <<[term |-> 1, voters |-> First]>>]
    /\ commit = [n \in Server |-> 0]
    /\ noop = [n \in Server |-> 0]
    /\ chosen = {[index |-> 1, entry |-> [term |-> 1, voters |-> First], leaderTerm |-> 1]}

Last(n) == log[n][Len(log[n])]
Config(n) == Last(n).voters
\* The configuration before the newest one, if the log contains it.
Before(n) == IF Len(log[n]) > 1 THEN log[n][Len(log[n]) - 1].voters ELSE Config(n)

IsQuorum(Q, C) ==
    IF Without("a quorum is a majority")
    THEN (Cardinality(Q \cap C) * 2) >= Cardinality(C)
    ELSE (Cardinality(Q \cap C) * 2) > Cardinality(C)

\* The members for which c counts the votes of Q.  Only a gap adds one.
IsConfused(c, Q) ==
    IF c \in NewDisk THEN Without("candidates know their disk")
    ELSE Without("answers name the disk") /\ ((Q \cap NewDisk) # {})
Counted(c, Q) == IF IsConfused(c, Q) THEN Q \cup OldDisk ELSE Q

\* The election restriction (3.6.1).
YieldsTo(v, c) ==
    \/ Without("votes compare logs")
    \/ Last(c).term > Last(v).term
    \/ (Last(c).term = Last(v).term) /\ (Len(log[c]) >= Len(log[v]))

\* c wins with the votes of Q, in a term that is new to all of them, and appends a
\* no-op.  A refused candidate learns the newer term.
NewTerm(c, Q) ==
    1 + (CHOOSE t \in {term[n] : n \in (Q \cup {c})} : \A n \in (Q \cup {c}) : term[n] <= t)

Elect(c, Q) ==
    /\ IsQuorum(Counted(c, Q), Config(c))
    /\ \A v \in Q : YieldsTo(v, c)
    /\ NewTerm(c, Q) <= MaxTerm
    /\ term' = [n \in Server |-> IF n \in (Q \cup {c}) THEN NewTerm(c, Q) ELSE term[n]]
    /\ role' = [n \in Server |->
           IF n = c THEN "leader" ELSE IF n \in Q THEN "follower" ELSE role[n]]
    /\ log' = [log EXCEPT ![c] = Append(@, [term |-> NewTerm(c, Q), voters |-> Config(c)])]
    /\ commit' = [n \in Server |-> IF n \in (Q \cup {c}) THEN 0 ELSE commit[n]]
    /\ noop' = [n \in Server |-> IF n = c THEN Len(log[c]) + 1 ELSE IF n \in Q THEN 0 ELSE noop[n]]
    /\ UNCHANGED chosen

\* A leader restarts, or loses its quorum.
StepDown(n) ==
    /\ role[n] = "leader"
    /\ role' = [role EXCEPT ![n] = "follower"]
    /\ commit' = [commit EXCEPT ![n] = 0]
    /\ noop' = [noop EXCEPT ![n] = 0]
    /\ UNCHANGED <<term, log, chosen>>

\* Steps that only a gap enables: a restart loses a vote or an entry that was sent and
\* not stored (3.8).
ForgetTerm(n) ==
    /\ Without("votes are stored")
    /\ role[n] = "follower"
    /\ term[n] > 1
    /\ term' = [term EXCEPT ![n] = @ - 1]
    /\ UNCHANGED <<role, log, commit, noop, chosen>>

ForgetEntry(n) ==
    /\ Without("acknowledged entries are stored")
    /\ role[n] = "follower"
    /\ Len(log[n]) > 1
    /\ log' = [log EXCEPT ![n] = SubSeq(@, 1, Len(@) - 1)]
    /\ UNCHANGED <<term, role, commit, noop, chosen>>

\* A change adds or removes one voter.  It waits until the no-op of the leader and the
\* previous change are committed (4.1).
Neighbours(C) == {C \cup {s} : s \in (Server \ C)} \cup {C \ {s} : s \in C}
Shortcuts(C) ==
    IF Without("a disk is replaced in two changes") THEN {(C \ OldDisk) \cup NewDisk} ELSE {}
NoOpenChange(n) ==
    \A i \in (commit[n] + 1)..Len(log[n]) : log[n][i].voters = log[n][commit[n]].voters
MayChange(n) ==
    IF Without("changes follow the no-op") THEN TRUE
    ELSE IF commit[n] < noop[n] THEN FALSE
    ELSE Without("one change is open") \/ NoOpenChange(n)

Change(n, C) ==
    /\ role[n] = "leader"
    /\ Len(log[n]) < MaxLog
    /\ C # {}
    /\ C \in (Neighbours(Config(n)) \cup Shortcuts(Config(n)))
    /\ MayChange(n)
    /\ log' = [log EXCEPT ![n] = Append(@, [term |-> term[n], voters |-> C])]
    /\ UNCHANGED <<term, role, commit, noop, chosen>>

\* f stores the leader's entry after their common prefix.
CommonSet(n, f) ==
    {k \in 0..Len(log[n]) :
        IF k > Len(log[f]) THEN FALSE ELSE \A i \in 1..k : log[n][i] = log[f][i]}
Common(n, f) == Cardinality(CommonSet(n, f)) - 1

Replicate(n, f) ==
    /\ role[n] = "leader"
    /\ n # f
    /\ term[f] <= term[n]
    /\ Common(n, f) < Len(log[n])
    /\ log' = [log EXCEPT ![f] = SubSeq(log[n], 1, Common(n, f) + 1)]
    /\ term' = [term EXCEPT ![f] = term[n]]
    /\ role' = [role EXCEPT ![f] = "follower"]
    /\ commit' = [commit EXCEPT ![f] = 0]
    /\ noop' = [noop EXCEPT ![f] = 0]
    /\ UNCHANGED chosen

Holders(n, k) == {f \in Server : (term[f] = term[n]) /\ (Common(n, f) >= k)}

\* Only entries of the leader's own term are committed by counting replicas (3.6.2).
Commit(n, k) ==
    /\ role[n] = "leader"
    /\ k > commit[n]
    /\ k <= Len(log[n])
    /\ (log[n][k].term = term[n]) \/ Without("old entries are not counted")
    /\ IsQuorum(Holders(n, k), Config(n))
    /\ commit' = [commit EXCEPT ![n] = k]
    /\ chosen' = chosen \cup
           {[index |-> j, entry |-> log[n][j], leaderTerm |-> term[n]] : j \in (commit[n] + 1)..k}
    /\ UNCHANGED <<term, role, log, noop>>

\* A member that the newest configuration removes may still campaign, because its vote
\* may be needed (4.2.2).
MayCampaign(c) ==
    /\ c \in Candidates
    /\ role[c] = "follower"
    /\ term[c] < MaxTerm
    /\ Len(log[c]) < MaxLog
    /\ (c \in (Config(c) \cup Before(c))) \/ IsConfused(c, {})

Campaign(c) ==
    /\ MayCampaign(c)
    /\ \E Q \in SUBSET (Config(c) \cup NewDisk) : Elect(c, Q)

Next ==
    \/ \E c \in Server : Campaign(c)
    \/ \E n \in Server : StepDown(n)
    \/ \E n \in Server : ForgetTerm(n)
    \/ \E n \in Server : ForgetEntry(n)
    \/ \E n \in Server, C \in Changes : Change(n, C)
    \/ \E n \in Server, f \in Server : Replicate(n, f)
    \/ \E n \in Server, k \in 1..MaxLog : Commit(n, k)

Spec == Init /\ [][Next]_vars

TypeOK ==
    \A n \in Server :
        /\ term[n] \in 1..MaxTerm
        /\ Len(log[n]) \in 1..MaxLog
        /\ commit[n] <= Len(log[n])

OneLeaderPerTerm ==
    \A m \in Server : \A n \in Server :
        ((role[m] = "leader") /\ (role[n] = "leader") /\ (term[m] = term[n])) => (m = n)

\* No index has two different committed entries.
CommitsNeverChange == \A a \in chosen : \A b \in chosen : (a.index = b.index) => (a.entry = b.entry)

\* A leader has every entry that was committed in an earlier term.
LeaderCompleteness ==
    \A n \in Server : \A a \in chosen :
        ((role[n] = "leader") /\ (a.leaderTerm < term[n])) =>
            (IF Len(log[n]) < a.index THEN FALSE ELSE log[n][a.index] = a.entry)
===============================================================================
