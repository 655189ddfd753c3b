--------------------------------- MODULE Moves ---------------------------------
(***************************************************************************)
(* This model describes law L16: a deleted replica never returns.  The     *)
(* catalog's record moves a replica from node 3 to node 4, and then back.  *)
(*                                                                         *)
(* The shard's leader follows the record, one change of the member list at *)
(* a time, and reports committed lists to the catalog.  A member is a node *)
(* and the version of the record that added it.  The reported list is the  *)
(* tombstone of the members that it lacks.                                 *)
(*                                                                         *)
(* A replica that is created again has forgotten its votes and entries.    *)
(* If it counted as the same member, a node with an old list could be      *)
(* elected with its vote (src/raft/membership/REJOIN.md).                  *)
(*                                                                         *)
(* Only node 3 deletes and creates replicas here.  Elections appear only   *)
(* in an invariant.                                                        *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Commits,    \* the sets of nodes that may commit a list together
    MaxLists,
    Gap         \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "older records are ignored",
    "reported lists are committed",
    "older reports are ignored",
    "a deletion waits for the report",
    "a deletion waits for the flush",
    "a row spares newer members",
    "a creation checks the row",
    "votes name the version"}

Without(rule) == Gap = rule

VARIABLES
    lists,      \* the committed member lists [index, version, added, voters]; added[n] = 0: no member
    open,       \* {the list that is proposed, but not committed}, or {}
    held,       \* held[n]: the index of the newest list in the log of node n; 0: an empty log
    reported,   \* the catalog's row: what the newest reported list contains about node 3
    applied,    \* the row that node 3 has applied
    flushed,    \* the row that node 3 has flushed
    replica,    \* the version in the identity of the replica on node 3; 0: no replica
    deleted     \* the versions of the replicas that node 3 has deleted; only invariants read it

shard == <<lists, open, held>>

Node == {1, 2, 3, 4}
Version == {1, 2, 3}
Wanted(version) == IF version = 2 THEN {1, 2, 4} ELSE {1, 2, 3}

First == [index |-> 1, version |-> 1, added |-> [n \in Node |-> IF n = 4 THEN 0 ELSE 1], voters |-> {1, 2, 3}]
Row(list) == [index |-> list.index, version |-> list.version, added |-> list.added[3]]

Init ==
    /\ lists = <<First>>
    /\ open = {}
    /\ held = [n \in Node |-> IF n = 4 THEN 0 ELSE 1]
    /\ reported = Row(First)
    /\ applied = Row(First)
    /\ flushed = Row(First)
    /\ replica = 1
    /\ deleted = {}

Last == lists[Len(lists)]
IsMember(n) == Last.added[n] # 0
Answers(n, list) == (n # 3) \/ (replica = list.added[3])
IsQuorum(Q, list) == (Cardinality(Q) * 2) > Cardinality(list.voters)

\* ---------------------------------------------------------- the shard's leader
\* The leader's replica of the catalog may lag, so it may follow any version of the record.
MayFollow(version) ==
    /\ (open = {}) /\ (Len(lists) < MaxLists)
    /\ (version >= Last.version) \/ Without("older records are ignored")

Propose(version, n, added, voters) ==
    /\ open' = {[index |-> Len(lists) + 1, version |-> version,
                 added |-> [m \in Node |-> IF m = n THEN added ELSE Last.added[m]], voters |-> voters]}
    /\ UNCHANGED <<lists, held, reported, applied, flushed, replica, deleted>>

AddLearner(version, n) ==
    /\ MayFollow(version) /\ (n \in Wanted(version)) /\ ~IsMember(n)
    /\ Propose(version, n, version, Last.voters)

Promote(version, n) ==
    /\ MayFollow(version) /\ (n \in (Wanted(version) \ Last.voters)) /\ IsMember(n) /\ Answers(n, Last)
    /\ Propose(version, n, Last.added[n], Last.voters \cup {n})

Remove(version, n) ==
    /\ MayFollow(version) /\ (n \notin Wanted(version)) /\ IsMember(n)
    /\ Wanted(version) \subseteq Last.voters
    /\ Propose(version, n, 0, Last.voters \ {n})

\* The members of Q catch up, and store the list.
Commit(Q) ==
    /\ \E list \in open :
          /\ (Q \subseteq list.voters) /\ IsQuorum(Q, list) /\ (\A n \in Q : Answers(n, list))
          /\ lists' = Append(lists, list)
    /\ held' = [n \in Node |-> IF n \in Q THEN Len(lists) + 1 ELSE held[n]]
    /\ open' = {}
    /\ UNCHANGED <<reported, applied, flushed, replica, deleted>>

LoseProposal ==
    /\ open # {}
    /\ open' = {}
    /\ UNCHANGED <<lists, held, reported, applied, flushed, replica, deleted>>

\* ----------------------------------------------------------------- the catalog
\* Reports may be late.  Only the lists that add or remove node 3 make a difference.
Reports ==
    {lists[i] : i \in {k \in 1..Len(lists) : IF k = 1 THEN TRUE ELSE lists[k].added[3] # lists[k - 1].added[3]}}

Report ==
    /\ \E list \in (IF Without("reported lists are committed") THEN open ELSE Reports) :
          /\ (list.index > reported.index) \/ Without("older reports are ignored")
          /\ reported' = Row(list)
    /\ UNCHANGED <<shard, applied, flushed, replica, deleted>>

\* ---------------------------------------------------------------------- node 3
Apply ==
    /\ applied # reported
    /\ applied' = reported
    /\ UNCHANGED <<shard, reported, flushed, replica, deleted>>

Flush ==
    /\ flushed # applied
    /\ flushed' = applied
    /\ UNCHANGED <<shard, reported, applied, replica, deleted>>

Restart ==
    /\ applied # flushed
    /\ applied' = flushed
    /\ UNCHANGED <<shard, reported, flushed, replica, deleted>>

\* A list with a higher version that lacks the member proves that no later list has it.
IsRemoved(version, row) == (row.version > version) /\ (row.added # version)

Delete ==
    /\ replica # 0
    /\ \/ IsRemoved(replica, flushed)
       \/ Without("a deletion waits for the flush") /\ IsRemoved(replica, applied)
       \/ Without("a deletion waits for the report") /\ (\E v \in Version : (v > replica) /\ (3 \notin Wanted(v)))
       \/ Without("a row spares newer members") /\ (flushed.added = 0)
    /\ replica' = 0
    /\ deleted' = deleted \cup {replica}
    /\ held' = [held EXCEPT ![3] = 0]
    /\ UNCHANGED <<lists, open, reported, applied, flushed>>

\* The cause is anything that has ever named this member: a late message of a leader, or the table of
\* the parent from which the shard was split.
Create(version) ==
    /\ replica = 0
    /\ (\E i \in 1..Len(lists) : lists[i].added[3] = version) \/ (\E list \in open : list.added[3] = version)
    /\ ~IsRemoved(version, applied) \/ Without("a creation checks the row")
    /\ replica' = version
    /\ UNCHANGED <<shard, reported, applied, flushed, deleted>>

Next ==
    \/ \E version \in Version, n \in {3, 4} : AddLearner(version, n) \/ Promote(version, n) \/ Remove(version, n)
    \/ \E Q \in Commits : Commit(Q)
    \/ LoseProposal
    \/ Report
    \/ Apply
    \/ Flush
    \/ Restart
    \/ Delete
    \/ \E version \in Version : Create(version)

\* ------------------------------------------------------------------ invariants
NeverReturns == replica \notin deleted

\* The newest committed list has no member whose replica was deleted.
MembersAreKept == Last.added[3] \notin deleted

Votes(v, c) ==
    /\ held[v] <= held[c]
    /\ Answers(v, lists[held[c]]) \/ ((replica # 0) /\ Without("votes name the version"))

\* A node that lacks a committed list gets no quorum of the voters of its own list.
NoStaleLeader ==
    \A c \in Node :
        IF held[c] \in {0, Len(lists)} THEN TRUE
        ELSE ~IsQuorum({v \in lists[held[c]].voters : Votes(v, c)}, lists[held[c]])
================================================================================
