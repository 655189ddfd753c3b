----------------------------- MODULE Transactions -----------------------------
(***************************************************************************)
(* This model describes a request that uses the keys of several shards:    *)
(* law L13 of src/ARCHITECTURE.md.                                         *)
(*                                                                         *)
(* The leader of the transaction's first shard coordinates.  It locks the  *)
(* keys at all leaders and executes the request.  Each other shard that    *)
(* was changed then commits a P row with its changes, and votes.  One      *)
(* entry of the first shard, with a D row, commits the transaction.  A     *)
(* transaction without a D row that does not run any more is aborted.      *)
(*                                                                         *)
(* Each shard has one key.  Its value is the sequence of the requests that *)
(* have written it.  Raft is abstract: `rows' is what is committed, and    *)
(* `tail' has the state after each entry that is not committed yet.  Locks *)
(* exist only in the memory of a leader.  A new leader inherits any prefix *)
(* of the tail.  A transaction that starts again is another transaction;   *)
(* the model Locks describes its attempts together.                        *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Shard,         \* numbers of the shards
    Txn,           \* numbers of the transactions; a smaller number is an older transaction
    Plain,         \* numbers of the commands that use one shard
    MaxElections,
    Gap            \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "commands wait for locks",
    "locks wait for earlier changes",
    "readers keep their locks",
    "a reader confirms its lock",
    "a part ends with its term",
    "votes follow the commit",
    "all parts vote",
    "a new leader restores locks",
    "only a ready leader reports",
    "a running transaction has no outcome",
    "the outcome follows the commit",
    "a prepared part never gives up",
    "decisions outlive parts",
    "the younger one gives up"}

Without(rule) == Gap = rule

VARIABLES
    rows,       \* rows[s]: the committed [value, prepared, decided, request] of shard s
    tail,       \* tail[s]: the same record after each entry that is not committed
    ready,      \* ready[s]: the leader has applied the first entry of its term (L9)
    elections,
    locks,      \* locks[s]: the transactions that have locked the key at the present leader
    first,      \* first[t]: the shard whose leader coordinates t
    writes,     \* writes[r]: the shards that request r changes
    stage,      \* stage[t]: "new", "locking", "voting", "deciding" or "ended"
    read,       \* read[r][s]: the value that request r has found in shard s, or Unread
    votes,      \* votes[t]: the shards that have voted
    outcomes,   \* reports <<t, "commit">> and <<t, "abort">> under way; they may arrive at any time
    order,      \* for the invariants: the requests, in the order in which they had all their keys
    done        \* for the invariants: the requests that are committed, or answered as reads

vars == <<rows, tail, ready, elections, locks, first, writes, stage, read, votes, outcomes, order, done>>

Request == Txn \cup Plain
Unread == <<0>>

Init ==
    /\ rows = [s \in Shard |-> [value |-> <<>>, prepared |-> {}, decided |-> {}, request |-> 0]]
    /\ tail = [s \in Shard |-> <<>>]
    /\ ready = [s \in Shard |-> TRUE]
    /\ elections = 0
    /\ locks = [s \in Shard |-> {}]
    /\ first = [t \in Txn |-> 0]
    /\ writes = [r \in Request |-> {}]
    /\ stage = [t \in Txn |-> "new"]
    /\ read = [r \in Request |-> [s \in Shard |-> Unread]]
    /\ votes = [t \in Txn |-> {}]
    /\ outcomes = {}
    /\ order = <<>>
    /\ done = {}

\* The state in the memory of the leader.
Newest(s) == IF tail[s] = <<>> THEN rows[s] ELSE tail[s][Len(tail[s])]

\* The leader appends an entry. `request' is the request that is done when the entry is committed.
Propose(s, value, prepared, decided, request) ==
    tail' = [tail EXCEPT ![s] = Append(@, [value |-> value, prepared |-> prepared, decided |-> decided,
                                           request |-> request])]

Unlock(t, s) == locks' = [locks EXCEPT ![s] = @ \ {t}]
Others(t) == Shard \ {first[t]}
Changed(t, s) == IF s \in writes[t] THEN Append(read[t][s], t) ELSE Newest(s).value

\* Readers share a lock.
Holders(s, isWrite) == {u \in locks[s] : isWrite \/ (s \in writes[u])}

\* ------------------------------------------------------ commands of one shard
RunPlain(r, s, isWrite) ==
    /\ \A k \in Shard : read[r][k] = Unread
    /\ ready[s]
    /\ (Holders(s, isWrite) = {}) \/ Without("commands wait for locks")
    /\ read' = [read EXCEPT ![r][s] = Newest(s).value]
    /\ writes' = [writes EXCEPT ![r] = IF isWrite THEN {s} ELSE {}]
    /\ order' = Append(order, r)
    /\ Propose(s, IF isWrite THEN Append(Newest(s).value, r) ELSE Newest(s).value,
               Newest(s).prepared, Newest(s).decided, r)
    /\ UNCHANGED <<rows, ready, elections, locks, first, stage, votes, outcomes, done>>

\* ------------------------------------------------------------ the coordinator
\* The shards are alike, so the oldest transaction always begins in shard 1.
Begin(t, s, changed) ==
    /\ stage[t] = "new"
    /\ ready[s]
    /\ (s = 1) \/ (\E u \in Txn : u < t)
    /\ stage' = [stage EXCEPT ![t] = "locking"]
    /\ first' = [first EXCEPT ![t] = s]
    /\ writes' = [writes EXCEPT ![t] = changed]
    /\ UNCHANGED <<rows, tail, ready, elections, locks, read, votes, outcomes, order, done>>

Wants(t, s) == (stage[t] = "locking") /\ (read[t][s] = Unread) /\ ready[s]

\* The participant locks the key, and reads it when its earlier changes are applied.
Lock(t, s) ==
    /\ Wants(t, s)
    /\ Holders(s, s \in writes[t]) = {}
    /\ (Newest(s).value = rows[s].value) \/ Without("locks wait for earlier changes")
    /\ IF Without("readers keep their locks") /\ (s \notin writes[t]) THEN UNCHANGED locks
       ELSE locks' = [locks EXCEPT ![s] = @ \cup {t}]
    /\ read' = [read EXCEPT ![t][s] = Newest(s).value]
    /\ UNCHANGED <<rows, tail, ready, elections, first, writes, stage, votes, outcomes, order, done>>

\* The request is executed and needs no more locks. It takes effect at this moment, or never.
Execute(t) ==
    /\ stage[t] = "locking"
    /\ \A s \in Shard : read[t][s] # Unread
    /\ stage' = [stage EXCEPT ![t] = "voting"]
    /\ order' = Append(order, t)
    /\ UNCHANGED <<rows, tail, ready, elections, locks, first, writes, read, votes, outcomes, done>>

\* The coordinator may abort at any time before it proposes the decision.
Abort(t) ==
    /\ stage[t] \in {"locking", "voting"}
    /\ stage' = [stage EXCEPT ![t] = "ended"]
    /\ Unlock(t, first[t])
    /\ UNCHANGED <<rows, tail, ready, elections, first, writes, read, votes, outcomes, order, done>>

\* Wait-die: a transaction waits only for younger ones, and for prepared participants.
Die(t, s) ==
    /\ Wants(t, s)
    /\ ~Without("the younger one gives up")
    /\ \E u \in Holders(s, s \in writes[t]) : (u < t) /\ (u \notin Newest(s).prepared)
    /\ Abort(t)

\* A leader replies that it does not have the participant any more.
LosePart(t, s) ==
    /\ stage[t] = "voting"
    /\ (s \notin votes[t]) /\ (t \notin locks[s]) /\ (t \notin Newest(s).prepared) /\ ready[s]
    /\ Abort(t)

HasVotes(t) == (stage[t] = "voting") /\ ((votes[t] = Others(t)) \/ Without("all parts vote"))

\* This entry also contains the reply for the origin, and the token of ONCE. It needs a D row only
\* if another shard has a P row.
Decide(t) ==
    /\ HasVotes(t)
    /\ writes[t] # {}
    /\ Propose(first[t], Changed(t, first[t]), Newest(first[t]).prepared,
               Newest(first[t]).decided \cup (IF writes[t] = {first[t]} THEN {} ELSE {t}), t)
    /\ Unlock(t, first[t])
    /\ stage' = [stage EXCEPT ![t] = "deciding"]
    /\ UNCHANGED <<rows, ready, elections, first, writes, read, votes, outcomes, order, done>>

\* A request that changes nothing needs no log entry.
AnswerRead(t) ==
    /\ HasVotes(t)
    /\ writes[t] = {}
    /\ Unlock(t, first[t])
    /\ stage' = [stage EXCEPT ![t] = "ended"]
    /\ done' = done \cup {t}
    /\ UNCHANGED <<rows, tail, ready, elections, first, writes, read, votes, outcomes, order>>

MayReport(t) ==
    \/ stage[t] = "ended"
    \/ (stage[t] = "voting") /\ Without("a running transaction has no outcome")
    \/ (stage[t] = "deciding") /\ Without("the outcome follows the commit")

Decisions(s) == IF Without("the outcome follows the commit") THEN Newest(s).decided ELSE rows[s].decided

\* The leader of the first shard reports the outcome: by itself, or because a prepared participant queries it.
Report(t) ==
    /\ MayReport(t)
    /\ ready[first[t]] \/ Without("only a ready leader reports")
    /\ \E s \in Others(t) : t \in (Newest(s).prepared \cup rows[s].prepared)
    /\ outcomes' = outcomes \cup {<<t, IF t \in Decisions(first[t]) THEN "commit" ELSE "abort">>}
    /\ UNCHANGED <<rows, tail, ready, elections, locks, first, writes, stage, read, votes, order, done>>

\* The D row is deleted when each participant has confirmed that the deletion of its P row is
\* committed.
Forget(t) ==
    /\ stage[t] = "ended"
    /\ ready[first[t]]
    /\ t \in Newest(first[t]).decided
    /\ \A s \in Others(t) :
           t \notin (IF Without("decisions outlive parts") THEN Newest(s).prepared ELSE rows[s].prepared)
    /\ Propose(first[t], Newest(first[t]).value, Newest(first[t]).prepared, Newest(first[t]).decided \ {t}, 0)
    /\ UNCHANGED <<rows, ready, elections, locks, first, writes, stage, read, votes, outcomes, order, done>>

\* ----------------------------------------------------- the other participants
IsAsked(t, s) == (stage[t] = "voting") /\ (s \in Others(t)) /\ (s \notin votes[t])

\* The request to prepare may arrive after the coordinator has ended.
Prepare(t, s) ==
    /\ (\E i \in 1..Len(order) : order[i] = t) /\ (s \in Others(t)) /\ (s \in writes[t])
    /\ ready[s]
    /\ (t \in locks[s]) \/ (Without("a part ends with its term") /\ IsAsked(t, s))
    /\ t \notin Newest(s).prepared
    /\ locks' = [locks EXCEPT ![s] = @ \cup {t}]
    /\ Propose(s, Newest(s).value, Newest(s).prepared \cup {t}, Newest(s).decided, 0)
    /\ UNCHANGED <<rows, ready, elections, first, writes, stage, read, votes, outcomes, order, done>>

VoteAsWriter(t, s) ==
    /\ IsAsked(t, s)
    /\ t \in (IF Without("votes follow the commit") THEN Newest(s).prepared ELSE rows[s].prepared)
    /\ votes' = [votes EXCEPT ![t] = @ \cup {s}]
    /\ UNCHANGED <<rows, tail, ready, elections, locks, first, writes, stage, read, outcomes, order, done>>

\* A participant that has only read confirms that its node still leads the shard (L9), and ends.
VoteAsReader(t, s) ==
    /\ IsAsked(t, s)
    /\ s \notin writes[t]
    /\ (t \in locks[s]) \/ Without("a reader confirms its lock") \/ Without("readers keep their locks")
    /\ votes' = [votes EXCEPT ![t] = @ \cup {s}]
    /\ Unlock(t, s)
    /\ UNCHANGED <<rows, tail, ready, elections, first, writes, stage, read, outcomes, order, done>>

\* A participant that is not prepared may end at any time.
Drop(t, s) ==
    /\ (t \in locks[s]) /\ (s \in Others(t))
    /\ t \notin Newest(s).prepared
    /\ Unlock(t, s)
    /\ UNCHANGED <<rows, tail, ready, elections, first, writes, stage, read, votes, outcomes, order, done>>

DropOrphan(t, s) == (stage[t] = "ended") /\ Drop(t, s)

\* The entry deletes the P row. After a commit it also has the changes. The key is unlocked at once.
Finish(t, s, outcome) ==
    /\ ready[s]
    /\ t \in Newest(s).prepared
    /\ (<<t, outcome>> \in outcomes) \/ ((outcome = "abort") /\ Without("a prepared part never gives up"))
    /\ Propose(s, IF outcome = "commit" THEN Changed(t, s) ELSE Newest(s).value,
               Newest(s).prepared \ {t}, Newest(s).decided, 0)
    /\ Unlock(t, s)
    /\ UNCHANGED <<rows, ready, elections, first, writes, stage, read, votes, outcomes, order, done>>

\* ----------------------------------------------------------------------- Raft
Commit(s) ==
    /\ tail[s] # <<>>
    /\ rows' = [rows EXCEPT ![s] = [tail[s][1] EXCEPT !.request = 0]]
    /\ tail' = [tail EXCEPT ![s] = Tail(@)]
    /\ done' = done \cup ({tail[s][1].request} \ {0})
    /\ stage' = [t \in Txn |-> IF t = tail[s][1].request THEN "ended" ELSE stage[t]]
    /\ UNCHANGED <<ready, elections, locks, first, writes, read, votes, outcomes, order>>

\* The new leader inherits k entries. The locks and the coordinators of the old leader are lost.
Elect(s, k) ==
    /\ elections < MaxElections
    /\ k <= Len(tail[s])
    /\ elections' = elections + 1
    /\ tail' = [tail EXCEPT ![s] = SubSeq(@, 1, k)]
    /\ ready' = [ready EXCEPT ![s] = FALSE]
    /\ locks' = [locks EXCEPT ![s] = {}]
    /\ stage' = [t \in Txn |-> IF first[t] = s THEN "ended" ELSE stage[t]]
    /\ UNCHANGED <<rows, first, writes, read, votes, outcomes, order, done>>

BecomeReady(s) ==
    /\ ~ready[s]
    /\ tail[s] = <<>>
    /\ ready' = [ready EXCEPT ![s] = TRUE]
    /\ locks' = [locks EXCEPT ![s] = IF Without("a new leader restores locks") THEN {} ELSE rows[s].prepared]
    /\ UNCHANGED <<rows, tail, elections, first, writes, stage, read, votes, outcomes, order, done>>

\* The steps that need no timeout and no further fault.
Progress ==
    \/ \E t \in Txn : Execute(t) \/ Decide(t) \/ AnswerRead(t) \/ Report(t) \/ Forget(t)
    \/ \E t \in Txn, s \in Shard :
           \/ Lock(t, s) \/ Die(t, s) \/ LosePart(t, s) \/ DropOrphan(t, s)
           \/ Prepare(t, s) \/ VoteAsWriter(t, s) \/ VoteAsReader(t, s)
           \/ Finish(t, s, "commit") \/ Finish(t, s, "abort")
    \/ \E s \in Shard : Commit(s) \/ BecomeReady(s)

\* Abort includes Die and LosePart, and Drop includes DropOrphan.
Next ==
    \/ \E t \in Txn : Execute(t) \/ Decide(t) \/ AnswerRead(t) \/ Report(t) \/ Forget(t)
    \/ \E t \in Txn, s \in Shard : Lock(t, s) \/ Prepare(t, s) \/ VoteAsWriter(t, s) \/ VoteAsReader(t, s)
    \/ \E t \in Txn, s \in Shard, outcome \in {"commit", "abort"} : Finish(t, s, outcome)
    \/ \E s \in Shard : Commit(s) \/ BecomeReady(s)
    \/ \E r \in Plain, s \in Shard, isWrite \in {TRUE, FALSE} : RunPlain(r, s, isWrite)
    \/ \E t \in Txn, s \in Shard, changed \in SUBSET Shard : Begin(t, s, changed)
    \/ \E t \in Txn : Abort(t)
    \/ \E t \in Txn, s \in Shard : Drop(t, s)
    \/ \E s \in Shard, k \in 0..3 : Elect(s, k)

FairSpec == Init /\ [][Next]_vars /\ WF_vars(Progress)

\* ----------------------------------------------------------------- properties
TypeOK ==
    /\ \A s \in Shard : locks[s] \subseteq Txn
    /\ done \subseteq Request

\* The value of the key of shard s if the requests before position i had run one after the other.
Serial(i, s) == SelectSeq(SubSeq(order, 1, i - 1), LAMBDA r : (r \in done) /\ (s \in writes[r]))

\* Each request has its position in `order' between its arrival and its reply. So this is strict
\* serializability.
StrictlySerializable ==
    \A i \in 1..Len(order) : \A s \in Shard :
        ((order[i] \in done) /\ (read[order[i]][s] # Unread)) => (read[order[i]][s] = Serial(i, s))

IsWritten(t, s) == \E i \in 1..Len(rows[s].value) : rows[s].value[i] = t

\* A committed transaction is written or prepared in each shard, and no other one is written.
AllOrNothing ==
    \A t \in Txn : \A s \in writes[t] :
        IF t \in done THEN IsWritten(t, s) \/ (t \in rows[s].prepared) ELSE ~IsWritten(t, s)

IsSettled == \A s \in Shard : (locks[s] = {}) /\ (rows[s].prepared = {}) /\ (rows[s].decided = {})

\* There is no deadlock, and no lock, P row or D row remains.
EverythingEnds == <>[]IsSettled
===============================================================================
