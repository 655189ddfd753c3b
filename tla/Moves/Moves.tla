--------------------------------- MODULE Moves ---------------------------------
(***************************************************************************)
(* This model describes law L16: a deleted replica keeps its promises.     *)
(* A replica moves from node 3 to node 4, and then back.  Each move is     *)
(* three changes of the member list: the leader adds a learner, promotes   *)
(* the learner, and removes the old voter.                                 *)
(*                                                                         *)
(* The leader announces its applied position and the member list at this   *)
(* position.  A node deletes its replica if the list lacks the node, and   *)
(* its log is not more up-to-date than the position.  The node discards    *)
(* its rows, and keeps an empty log that starts at the position.           *)
(*                                                                         *)
(* Every committed entry is a member list, and a log is represented by its *)
(* last entry.  Elections appear only in an invariant.                     *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Commits,    \* the sets of nodes that may commit an entry together
    Deleters,   \* the nodes that may delete their replica
    Losses,     \* the indexes at which a proposal may be lost; at most one proposal is lost
    Gap         \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "announced lists are committed",
    "a longer log is kept",
    "the position is kept",
    "a promotion waits for the rows",
    "a promotion waits for the entry",
    "one answer reports rows and entry"}

Without(rule) == Gap = rule

VARIABLES
    committed,  \* the committed entries [index, term, voters, learners]
    open,       \* {the entry that is proposed, but not committed}, or {}
    term,       \* the term of the leader
    last,       \* last[n]: the last entry in the log of node n, or the log start if the log is empty
    hasRows,    \* the nodes that have rows
    hadRows     \* the learners that have reported rows in an earlier answer; only a gap uses this variable

Node == {1, 2, 3, 4}
Mover == {3, 4}

\* The voters and the learners of the entry at each index.
Voters == <<{1, 2, 3}, {1, 2, 3}, {1, 2, 3, 4}, {1, 2, 4}, {1, 2, 4}, {1, 2, 3, 4}, {1, 2, 3}>>
Learners == <<{}, {4}, {}, {}, {3}, {}, {}>>

Entry(i, t) == [index |-> i, term |-> t, voters |-> Voters[i], learners |-> Learners[i]]
NoEntry == [index |-> 0, term |-> 0, voters |-> {}, learners |-> {}]

Init ==
    /\ committed = <<Entry(1, 1)>>
    /\ open = {}
    /\ term = 1
    /\ last = [n \in Node |-> IF n = 4 THEN NoEntry ELSE Entry(1, 1)]
    /\ hasRows = {1, 2, 3}
    /\ hadRows = {}

Newest == committed[Len(committed)]
Members(entry) == entry.voters \cup entry.learners
IsQuorum(Q, entry) == (Cardinality(Q) * 2) > Cardinality(entry.voters)

\* Raft's order of logs: a is more up-to-date than b.
IsAhead(a, b) == (a.term > b.term) \/ ((a.term = b.term) /\ (a.index > b.index))

\* ---------------------------------------------------------- the shard's leader
\* If a list has a learner, then the entry of this list has added the learner, and the next entry promotes it.
MayPromote(n) ==
    /\ (n \in hasRows) \/ (n \in hadRows) \/ Without("a promotion waits for the rows")
    /\ ~IsAhead(Newest, last[n]) \/ Without("a promotion waits for the entry")

Propose ==
    /\ (open = {}) /\ (Len(committed) < Len(Voters))
    /\ \A n \in Newest.learners : MayPromote(n)
    /\ open' = {Entry(Len(committed) + 1, term)}
    /\ hadRows' = {}
    /\ UNCHANGED <<committed, term, last, hasRows>>

RememberRows(n) ==
    /\ Without("one answer reports rows and entry")
    /\ (open = {}) /\ (n \in Newest.learners) /\ (n \in hasRows)
    /\ hadRows' = hadRows \cup {n}
    /\ UNCHANGED <<committed, open, term, last, hasRows>>

\* The nodes of Q catch up, and store the entry.  They need no rows for that.
Commit(Q) ==
    /\ \E entry \in open :
          /\ (Q \subseteq entry.voters) /\ IsQuorum(Q, entry)
          /\ committed' = Append(committed, entry)
          /\ last' = [n \in Node |-> IF n \in Q THEN entry ELSE last[n]]
    /\ open' = {}
    /\ UNCHANGED <<term, hasRows, hadRows>>

\* A new leader lacks the proposal.  Node 3 may have stored the proposal and a write that follows it.
\* The log of node 3 can then have a higher index than an announced position, but a lower term.
LoseProposal(isStored) ==
    /\ term = 1
    /\ \E entry \in open :
          /\ entry.index \in Losses
          /\ last' = IF isStored THEN [last EXCEPT ![3] = [entry EXCEPT !.index = entry.index + 1]] ELSE last
    /\ open' = {}
    /\ term' = 2
    /\ UNCHANGED <<committed, hasRows, hadRows>>

\* --------------------------------------------------------------- nodes 3 and 4
\* Messages may be late, so a node may receive entries and snapshots after its removal.
Receive(n, i) ==
    /\ i <= Len(committed)
    /\ IsAhead(committed[i], last[n])
    /\ last' = [last EXCEPT ![n] = committed[i]]
    /\ UNCHANGED <<committed, open, term, hasRows, hadRows>>

\* A snapshot gives a node its rows.  The action Receive models the effect of the snapshot on the log.
InstallRows(n) ==
    /\ (n \notin hasRows) /\ (last[n].index > 0)
    /\ hasRows' = hasRows \cup {n}
    /\ UNCHANGED <<committed, open, term, last, hadRows>>

\* An announcement may be arbitrarily late, so a node may receive any committed entry as an announcement.
Announcements ==
    {committed[i] : i \in 1..Len(committed)} \cup (IF Without("announced lists are committed") THEN open ELSE {})

Delete(n) ==
    /\ last[n].index > 0
    /\ \E entry \in Announcements :
          /\ n \notin Members(entry)
          /\ ~IsAhead(last[n], entry) \/ Without("a longer log is kept")
          /\ last' = [last EXCEPT ![n] = IF Without("the position is kept") THEN NoEntry ELSE entry]
    /\ hasRows' = hasRows \ {n}
    /\ UNCHANGED <<committed, open, term, hadRows>>

Next ==
    \/ Propose
    \/ \E Q \in Commits : Commit(Q)
    \/ \E isStored \in {TRUE, FALSE} : LoseProposal(isStored)
    \/ \E n \in Mover, i \in 1..7 : Receive(n, i)
    \/ \E n \in Mover : InstallRows(n) \/ RememberRows(n)
    \/ \E n \in Deleters : Delete(n)

\* ------------------------------------------------------------------ invariants
\* Every voter of the newest committed list has its rows.
VotersHaveRows == Newest.voters \subseteq hasRows

\* A node that lacks a committed entry gets no quorum of the voters of its own list.  Nodes without rows vote, too.
NoStaleLeader ==
    \A c \in Node :
        IsAhead(Newest, last[c]) => ~IsQuorum({v \in last[c].voters : ~IsAhead(last[v], last[c])}, last[c])
================================================================================
