--------------------------------- MODULE Split ---------------------------------
(***************************************************************************)
(* This model describes how a shard splits in place (law L14).  The parent *)
(* keeps its lower key.  The child receives the upper key, because each    *)
(* replica clones its own rows at the split entry.                         *)
(*                                                                         *)
(* The parent's Raft is abstract: `log' has only committed entries, and    *)
(* any member that has stored them all may be the leader.  Entry 1 writes  *)
(* both keys.  Entry 2 is the split entry, which puts the row `M split'.   *)
(* The entry "end" deletes this row and puts the G row.  A store sweeps    *)
(* the upper key as soon as it has flushed that entry.                     *)
(*                                                                         *)
(* The child's Raft has terms and logs.  Each of its leaders appends one   *)
(* entry, which stands for the no-op and for writes of the upper key.      *)
(*                                                                         *)
(* All variables of a node are durable, and they alone decide on its next  *)
(* step.  So each state is also the state after a crash.  A node that has  *)
(* lost its disk takes no more steps.  So the invariants speak of every    *)
(* quorum, and the liveness property needs no step of a faulty node.       *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Node,
    Quorum,       \* the majorities
    Lagging,      \* the nodes that lack entry 1, which the others have compacted
    Faulty,       \* the nodes that may lose the parent's rows, or their disk
    Slow,         \* the nodes that clone step by step; the others clone in one step
    Stalled,      \* the nodes that neither clone in one step nor flush past the split entry
    Leaving,      \* empty, or the node that may be removed from the parent
    Candidates,   \* the nodes that may campaign in the child
    MaxWrites,    \* the number of the parent's writes after the split entry
    MaxTerm,      \* of the child
    KeepsLog,     \* the parent compacts nothing while `M split' exists; the design does not need this
    Gap           \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "the split entry is synced",
    "the proposal ends the writes",
    "the proposal ends the reads",
    "a new leader reads its rows",
    "a flush ends at the entry",
    "the next flush waits for the child",
    "only the rows at the entry are cloned",
    "a clone replaces no rows",
    "the term is stored first",
    "the term never decreases",
    "an empty replica votes",
    "an empty replica does not campaign",
    "an empty replica stores no entries",
    "a snapshot creates the child",
    "a removal creates the child",
    "the receiver clones first",
    "the sender does not wait",
    "the end waits for a commit",
    "the members wait for the end"}

Without(rule) == Gap = rule

VARIABLES
    log,        \* the parent's committed entries: "both", "split", "lower" or "end"
    proposed,   \* the parent's leader has proposed the split entry, which is not committed yet
    serves,     \* what the parent's leader serves of the upper key: "reads" and "writes"
    members,    \* of the parent; the child keeps the members that the parent had at the entry
    stored,     \* stored[n]: the last index of the parent's log
    start,      \* start[n]: the parent's log start; the entries up to this index are compacted
    flushed,    \* flushed[n]: the applied index of the parent's rows on disk
    child,      \* child[n]: "none", "empty", "published" (rows), or "ready" (rows and a reset log)
    cloned,     \* cloned[n]: the value of the upper key in the child's first rows; 0: no value
    term,       \* term[n]: the child's term; a vote raises it
    entries,    \* entries[n]: the child's entries [term, leader] after the split entry
    chosen      \* the entries that the child has committed and acknowledged

parent == <<log, proposed, serves, members>>
store == <<stored, start, flushed>>
replica == <<child, cloned, term, entries>>
vars == <<log, proposed, serves, members, stored, start, flushed, child, cloned, term, entries, chosen>>

SplitIndex == 2
SplitTerm == 2

Init ==
    /\ log = <<"both">>
    /\ proposed = FALSE
    /\ serves = {"reads", "writes"}
    /\ members = Node
    /\ stored = [n \in Node |-> IF n \in Lagging THEN 0 ELSE 1]
    /\ start = [n \in Node |-> IF n \in Lagging THEN 0 ELSE 1]
    /\ flushed = [n \in Node |-> IF n \in Lagging THEN 0 ELSE 1]
    /\ child = [n \in Node |-> "none"]
    /\ cloned = [n \in Node |-> 0]
    /\ term = [n \in Node |-> 0]
    /\ entries = [n \in Node |-> <<>>]
    /\ chosen = <<>>

Max(a, b) == IF a > b THEN a ELSE b

\* The value of the upper key is the number of its writes in the parent.
Written(index) == Cardinality({i \in 1..Len(log) : (i <= index) /\ (log[i] = "both")})
HasEnded(index) == (log[Len(log)] = "end") /\ (index >= Len(log))
Upper(index) == IF HasEnded(index) THEN 0 ELSE Written(index)
HasSplitRow(index) == (index >= SplitIndex) /\ ~HasEnded(index)
IsPending == HasSplitRow(Len(log))

HasRows(n) == child[n] \in {"published", "ready"}
CanClone(n) == (stored[n] >= SplitIndex) /\ (flushed[n] <= SplitIndex)
CreateIf(condition, n) == child' = [child EXCEPT ![n] = IF condition /\ (@ = "none") THEN "empty" ELSE @]

LeadsChild(n) ==
    IF entries[n] = <<>> THEN FALSE ELSE entries[n][Len(entries[n])] = [term |-> term[n], leader |-> n]

\* --------------------------------------------------------- the parent's leader
Propose ==
    /\ (Len(log) < SplitIndex) /\ ~proposed
    /\ proposed' = TRUE
    /\ serves' = IF Without("the proposal ends the writes") THEN {"writes"}
                 ELSE IF Without("the proposal ends the reads") THEN {"reads"} ELSE {}
    /\ UNCHANGED <<log, members, store, replica, chosen>>

\* A proposal is lost with its leader.  A new leader that inherits the entry commits it before it
\* serves (L9), so that case is CommitSplit followed by ElectParent.
ElectParent ==
    /\ proposed \/ Without("a new leader reads its rows")
    /\ proposed' = FALSE
    /\ \E n \in Node :
          /\ stored[n] = Len(log)
          /\ serves' = IF (IF Without("a new leader reads its rows") THEN flushed[n] ELSE stored[n]) < SplitIndex
                       THEN {"reads", "writes"} ELSE {}
    /\ UNCHANGED <<log, members, store, replica, chosen>>

Commit(kind) ==
    /\ \E Q \in Quorum :
          /\ \A n \in Q : stored[n] = Len(log)
          /\ stored' = [n \in Node |-> IF n \in Q THEN Len(log) + 1 ELSE stored[n]]
    /\ log' = Append(log, kind)
    /\ proposed' = FALSE
    /\ UNCHANGED <<serves, members, start, flushed, replica, chosen>>

CommitSplit == proposed /\ Commit("split")

Write ==
    /\ (Len(log) < (SplitIndex + MaxWrites)) /\ IsPending
    /\ Commit(IF "writes" \in serves THEN "both" ELSE "lower")

End ==
    /\ IF Without("the end waits for a commit") THEN \E n \in Node : LeadsChild(n) ELSE chosen # <<>>
    /\ IsPending
    /\ Commit("end")

\* The node deletes its replica of the parent.  It may never have received the split entry.
Remove(n) ==
    /\ n \in members
    /\ HasEnded(Len(log)) \/ (Without("the members wait for the end") /\ IsPending)
    /\ \A m \in Node \ {n} : stored[m] = Len(log)
    /\ members' = members \ {n}
    /\ stored' = [stored EXCEPT ![n] = 0]
    /\ start' = [start EXCEPT ![n] = 0]
    /\ flushed' = [flushed EXCEPT ![n] = 0]
    /\ CreateIf(~Without("a removal creates the child"), n)
    /\ UNCHANGED <<log, proposed, serves, cloned, term, entries, chosen>>

\* A quorum loses an entry that it has acknowledged, and elects a leader without it.
LoseSplitEntry ==
    /\ Without("the split entry is synced")
    /\ Len(log) = SplitIndex
    /\ \E Q \in Quorum :
          /\ \A n \in Q : flushed[n] < SplitIndex
          /\ stored' = [n \in Node |-> IF n \in Q THEN flushed[n] ELSE stored[n]]
    /\ log' = <<"both">>
    /\ serves' = {"reads", "writes"}
    /\ UNCHANGED <<proposed, members, start, flushed, replica, chosen>>

\* ------------------------------------------------------- the parent's replicas
\* The sender may be a deposed leader.
SendLog(senders, n) ==
    /\ (stored[n] < Len(log)) /\ (n \in members)
    /\ \E m \in senders :
          /\ (stored[n] < stored[m]) /\ (stored[n] >= start[m])
          /\ stored' = [stored EXCEPT ![n] = stored[m]]
    /\ UNCHANGED <<parent, start, flushed, replica, chosen>>

\* The row `M split' of a snapshot proves that the entry with its index and term is committed.  So a
\* receiver that has this entry can clone without a further message, and refuses the snapshot meanwhile.
ClonesFirst(m, n) ==
    /\ HasSplitRow(flushed[m]) /\ CanClone(n) /\ ~HasRows(n)
    /\ (n \notin Faulty) /\ ~Without("the receiver clones first")

SendSnapshot(senders, n) ==
    /\ ((stored[n] < Len(log)) \/ (n \in Faulty)) /\ (n \in members)
    /\ \E m \in senders :
          /\ (stored[n] < start[m]) \/ ((n \in Faulty) /\ (flushed[n] < flushed[m]))
          /\ ~ClonesFirst(m, n)
          /\ ~(Without("the sender does not wait") /\ (flushed[m] > SplitIndex) /\ IsPending)
          /\ stored' = [stored EXCEPT ![n] = Max(@, flushed[m])]
          /\ start' = [start EXCEPT ![n] = flushed[m]]
          /\ flushed' = [flushed EXCEPT ![n] = flushed[m]]
          /\ CreateIf((flushed[m] >= SplitIndex) /\ ~Without("a snapshot creates the child"), n)
    /\ UNCHANGED <<parent, cloned, term, entries, chosen>>

Apply(n) ==
    /\ (child[n] = "none") /\ CanClone(n)
    /\ CreateIf(TRUE, n)
    /\ UNCHANGED <<parent, store, cloned, term, entries, chosen>>

\* The log is compacted at once, which is the worst case.
FlushTo(n, index) ==
    /\ flushed' = [flushed EXCEPT ![n] = index]
    /\ start' = [start EXCEPT ![n] = IF KeepsLog /\ HasSplitRow(index) THEN @ ELSE index]

FlushEntry(n) ==
    /\ (flushed[n] < SplitIndex) /\ CanClone(n) /\ (child[n] # "none")
    /\ FlushTo(n, IF Without("a flush ends at the entry") THEN stored[n] ELSE SplitIndex)
    /\ UNCHANGED <<parent, stored, replica, chosen>>

\* Rows that are past the entry cannot be cloned, so their flushes do not wait.
FlushLater(n) ==
    /\ flushed[n] < stored[n]
    /\ \/ flushed[n] > SplitIndex
       \/ HasRows(n)
       \/ (flushed[n] = SplitIndex) /\ Without("the next flush waits for the child")
    /\ FlushTo(n, stored[n])
    /\ UNCHANGED <<parent, stored, replica, chosen>>

\* ------------------------------------------------------------------- the clone
MayClone(n) ==
    /\ \/ flushed[n] = SplitIndex
       \/ (flushed[n] > SplitIndex) /\ Without("only the rows at the entry are cloned")
    /\ (child[n] = "empty") \/ Without("a clone replaces no rows")

StoreTerm(n) ==
    /\ (term[n] < SplitTerm) \/ Without("the term never decreases")
    /\ MayClone(n)
    /\ term' = [term EXCEPT ![n] = SplitTerm]
    /\ UNCHANGED <<parent, store, child, cloned, entries, chosen>>

\* MayClone is evaluated again, because a snapshot of the child may have arrived during the job.
Publish(n) ==
    /\ MayClone(n)
    /\ (term[n] >= SplitTerm) \/ Without("the term is stored first")
    /\ child' = [child EXCEPT ![n] = "published"]
    /\ cloned' = [cloned EXCEPT ![n] = Upper(flushed[n])]
    /\ UNCHANGED <<parent, store, term, entries, chosen>>

\* After a crash, the start resets the log.
ResetLog(n) ==
    /\ child[n] = "published"
    /\ child' = [child EXCEPT ![n] = "ready"]
    /\ entries' = [entries EXCEPT ![n] = <<>>]
    /\ UNCHANGED <<parent, store, cloned, term, chosen>>

\* The steps from Apply to ResetLog in one, to save states.
Clone(n) ==
    /\ ~HasRows(n) /\ CanClone(n) /\ (n \notin Slow)
    /\ FlushTo(n, SplitIndex)
    /\ term' = [term EXCEPT ![n] = Max(@, SplitTerm)]
    /\ child' = [child EXCEPT ![n] = "ready"]
    /\ cloned' = [cloned EXCEPT ![n] = Upper(SplitIndex)]
    /\ UNCHANGED <<parent, stored, entries, chosen>>

\* ------------------------------------------------------------ the child's Raft
LastTerm(s) == IF s = <<>> THEN SplitTerm ELSE s[Len(s)].term

\* The election restriction, as it is once c has rows.  An empty log precedes all others.
YieldsTo(v, c) ==
    \/ (entries[v] = <<>>) /\ (child[v] # "ready")
    \/ LastTerm(entries[c]) > LastTerm(entries[v])
    \/ (LastTerm(entries[c]) = LastTerm(entries[v])) /\ (Len(entries[c]) >= Len(entries[v]))

MayVote(v) == IF Without("an empty replica votes") THEN HasRows(v) ELSE child[v] # "none"
NewTerm(Q) == 1 + (CHOOSE t \in {term[n] : n \in Q} : \A n \in Q : term[n] <= t)

\* MaxTerm does not prevent the election that replaces a faulty leader.
NeedsLeader(Q) ==
    /\ (Faulty # {}) /\ ((Q \cap Faulty) = {})
    /\ ~(\E n \in Q : LeadsChild(n) /\ ((term[n] + 1) = NewTerm(Q)))

Elect(c, quorums) ==
    /\ (child[c] = "ready") \/ Without("an empty replica does not campaign")
    /\ (term[c] < MaxTerm) \/ (Faulty # {})
    /\ \E Q \in quorums :
          /\ c \in Q
          /\ (NewTerm(Q) <= MaxTerm) \/ NeedsLeader(Q)
          /\ \A v \in Q : MayVote(v) /\ YieldsTo(v, c)
          /\ term' = [n \in Node |-> IF n \in Q THEN NewTerm(Q) ELSE term[n]]
          /\ entries' = [entries EXCEPT ![c] = Append(@, [term |-> NewTerm(Q), leader |-> c])]
    /\ UNCHANGED <<parent, store, child, cloned, chosen>>

\* A snapshot of the child.
Refill(l, followers) ==
    /\ LeadsChild(l)
    /\ \E f \in followers :
          /\ (child[f] = "empty") /\ (l # f) /\ (term[f] <= term[l])
          /\ child' = [child EXCEPT ![f] = "ready"]
          /\ cloned' = [cloned EXCEPT ![f] = cloned[l]]
          /\ term' = [term EXCEPT ![f] = term[l]]
    /\ UNCHANGED <<parent, store, entries, chosen>>

Holders(l) == {n \in Node : (entries[n] = entries[l]) /\ (term[n] = term[l])}

Replicate(l, followers) ==
    /\ LeadsChild(l)
    /\ \E f \in followers :
          /\ (entries[f] # entries[l]) /\ (term[f] <= term[l])
          /\ (child[f] = "ready") \/ ((child[f] = "empty") /\ Without("an empty replica stores no entries"))
          /\ entries' = [entries EXCEPT ![f] = entries[l]]
          /\ term' = [term EXCEPT ![f] = term[l]]
          /\ chosen' = IF (Len(entries[l]) > Len(chosen)) /\ (\E Q \in Quorum : Q \subseteq (Holders(l) \cup {f}))
                       THEN entries[l] ELSE chosen
    /\ UNCHANGED <<parent, store, child, cloned>>

Next ==
    \/ Propose
    \/ ElectParent
    \/ CommitSplit
    \/ Write
    \/ End
    \/ LoseSplitEntry
    \/ \E n \in Leaving : Remove(n)
    \/ \E n \in Node : SendLog(Node, n) \/ SendSnapshot(Node, n)
    \/ \E n \in Node \ Stalled : Clone(n) \/ FlushLater(n)
    \/ \E n \in Slow : Apply(n) \/ FlushEntry(n) \/ StoreTerm(n) \/ Publish(n) \/ ResetLog(n)
    \/ \E c \in Candidates : Elect(c, Quorum) \/ Refill(c, Node) \/ Replicate(c, Node)

\* The steps that need no faulty node.  With three nodes, one of them faulty, Sound is a quorum.
\* No node may be Slow.
Sound == Node \ Faulty
Progress ==
    \/ (\A n \in Sound : stored[n] = Len(log)) /\ End
    \/ \E n \in Sound : SendLog(Sound, n) \/ SendSnapshot(Sound, n) \/ Clone(n)
    \/ \E c \in Sound \cap Candidates : Elect(c, {Sound}) \/ Refill(c, Sound) \/ Replicate(c, Sound)

FairSpec == Init /\ [][Next]_vars /\ WF_vars(Progress)

\* ------------------------------------------------------------------ properties
Begins(s, with) == IF Len(with) <= Len(s) THEN SubSeq(s, 1, Len(with)) = with ELSE FALSE

\* The child can serve only with rows.
OneOwner == (serves # {}) => (\A n \in Node : ~HasRows(n))

\* The parent serves no read after a write of the child.  The child serves none without the parent's
\* last write.
ReadsAreFresh ==
    (chosen # <<>>) => (("reads" \notin serves) /\ (cloned[chosen[Len(chosen)].leader] = Written(Len(log))))

\* Every quorum has the parent's entries and the child's.  A leader of the child has all writes of the
\* upper key that were acknowledged before its term.
NoWriteIsLost ==
    /\ \A Q \in Quorum : \E n \in Q : stored[n] = Len(log)
    /\ (chosen # <<>>) => (\A Q \in Quorum : \E n \in Q : Begins(entries[n], chosen))
    /\ \A n \in Node : LeadsChild(n) =>
           /\ cloned[n] = Written(Len(log))
           /\ (chosen = <<>>) \/ (term[n] < LastTerm(chosen)) \/ Begins(entries[n], chosen)

\* The child's replicas begin with the same rows, and a term has the entries of only one leader.
ReplicasAgree ==
    /\ Cardinality({cloned[n] : n \in {m \in Node : HasRows(m)}}) <= 1
    /\ \A m \in Node : \A i \in 1..Len(entries[m]) : \A n \in Node : \A j \in 1..Len(entries[n]) :
           (entries[m][i].term = entries[n][j].term) => (entries[m][i] = entries[n][j])

\* In every quorum, each node has a replica of the child or will learn of it from the parent.  One of
\* them has rows or can clone them, and would get all votes.
ChildCanElect ==
    (Len(log) >= SplitIndex) =>
        \A Q \in Quorum : ((Q \cap Faulty) = {}) =>
            /\ \A n \in Q : (n \in members) \/ (child[n] # "none")
            /\ \E c \in Q : (HasRows(c) \/ CanClone(c)) /\ (\A v \in Q : YieldsTo(v, c))

\* The child commits an entry, all sound nodes get its rows, and the parent ends the split.
SplitEnds == (Len(log) >= SplitIndex) ~> (HasEnded(Len(log)) /\ (\A n \in Sound : child[n] = "ready"))
================================================================================
