------------------------------- MODULE Receipts -------------------------------
(***************************************************************************)
(* This model describes how long a shard keeps the receipts of an origin,  *)
(* and whose receipts the origin may trust (law L8,                        *)
(* src/base/codec/receipts.h).  The origin has no replica of the shard.    *)
(*                                                                         *)
(* The entry with the effect of a write also stores a receipt.  The shard  *)
(* keeps the receipt until the origin confirms that it has the result.     *)
(* When the origin enters, the leader ends the older epochs, waits until   *)
(* its log is applied, and sends the receipts of the origin.  An open      *)
(* write without a receipt cannot take effect any more.                    *)
(*                                                                         *)
(* The receipts of a removed node are replaced by a tombstone, because the *)
(* node may return.  Results without an effect, and requests that are sent *)
(* before the receipts arrive, are left out: see the model Forwarding.     *)
(*                                                                         *)
(* A split hands the keys of some writes over to a child.  The receipts    *)
(* stay in the parent, so the origin resolves its open writes there.  The  *)
(* child executes a write in one step, because this model also describes   *)
(* the way to the child.  The model Split has the hand-over of the rows.   *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Write,         \* the numbers of the client's writes, in their order
    MaxEpoch,
    MaxTerm,
    MaxRemovals,
    Splits,        \* the sets of writes whose keys a split may hand over; {}: no split
    Gap            \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "the receipts wait for the log",
    "older epochs are not read",
    "older terms are not trusted",
    "receipts wait for the home",
    "a deletion spares later entries",
    "a removal leaves a tombstone",
    "a hand-over ends the epochs",
    "the receipts name the slots",
    "the old owner is queried first",
    "later writes wait for open ones"}

Without(rule) == Gap = rule

VARIABLES
    effects,    \* the committed writes, in their order
    receipts,   \* the committed receipts
    tail,       \* entries [write, adds, deletes, moves] that are not committed; write 0: none
    term,
    deposed,    \* {the receipts of the leader of the term before}; {}: it cannot send them
    accepted,   \* the epochs whose requests the leader executes
    newest,     \* the newest epoch that has entered at the leader
    waiting,    \* the leader still has to answer this epoch
    removals,
    moved,      \* the writes whose keys belong to the child, by a committed split entry
    epoch,      \* the newest epoch of the origin
    known,      \* the newest term in which the origin has sent requests
    state,      \* "entering" or "serving"
    sent,       \* the writes that were sent and may have taken effect
    result,     \* the writes whose result the origin has
    unknown,    \* the writes that the origin has answered with -INDETERMINATE
    table,      \* the writes that the origin routes to the child
    flight,     \* requests [n, t, e] under way
    welcomes    \* answers to entering [t, receipts, moved] under way

shard == <<effects, receipts, tail, term, deposed, accepted, newest, waiting, removals, moved>>
home == <<epoch, known, state, sent, result, unknown, table>>

Tombstone == 0

Init ==
    /\ effects = <<>>
    /\ receipts = {}
    /\ tail = <<>>
    /\ term = 1
    /\ deposed = {}
    /\ accepted = {}
    /\ newest = 0
    /\ waiting = FALSE
    /\ removals = 0
    /\ moved = {}
    /\ epoch = 1
    /\ known = 0
    /\ state = "entering"
    /\ sent = {}
    /\ result = {}
    /\ unknown = {}
    /\ table = {}
    /\ flight = {}
    /\ welcomes = {}

\* ----------------------------------------------------------------- the origin
Ended == result \cup unknown

Send(n) ==
    /\ state = "serving"
    /\ n \notin (sent \cup Ended \cup table)
    /\ \A k \in Write : (k < n) => (k \in (sent \cup Ended))
    /\ sent' = sent \cup {n}
    /\ flight' = flight \cup {[n |-> n, t |-> known, e |-> epoch]}
    /\ UNCHANGED <<shard, epoch, known, state, result, unknown, table, welcomes>>

\* The link or the leader has changed.
NewEpoch ==
    /\ epoch < MaxEpoch
    /\ epoch' = epoch + 1
    /\ state' = "entering"
    /\ welcomes' = {}
    /\ UNCHANGED <<shard, known, sent, result, unknown, table, flight>>

TakeReceipts ==
    /\ state = "entering"
    /\ \E w \in welcomes :
          /\ (w.t >= known) \/ Without("older terms are not trusted")
          /\ known' = w.t
          /\ result' = result \cup (sent \cap w.receipts)
          /\ unknown' = IF Tombstone \in w.receipts THEN unknown \cup (sent \ w.receipts) ELSE unknown
          /\ table' = IF Without("the receipts name the slots") THEN table ELSE table \cup w.moved
    /\ state' = "serving"
    /\ sent' = {}
    /\ welcomes' = {}
    /\ UNCHANGED <<shard, epoch, flight>>

Times(n) == Cardinality({i \in 1..Len(effects) : effects[i] = n})

\* The direct answer to a committed write is true forever.
TakeAnswer(n) ==
    /\ (n \in sent) /\ (Times(n) > 0)
    /\ sent' = sent \ {n}
    /\ result' = result \cup {n}
    /\ UNCHANGED <<shard, epoch, known, state, unknown, table, flight, welcomes>>

\* The origin may learn of the split from any node, at any time.
LearnTable ==
    /\ table # moved
    /\ table' = moved
    /\ UNCHANGED <<shard, epoch, known, state, sent, result, unknown, flight, welcomes>>

SendToChild(n) ==
    /\ n \in (table \ Ended)
    /\ (n \notin sent) \/ Without("the old owner is queried first")
    /\ \A k \in Write : (k < n) => ((k \in Ended) \/ ((k \in sent) /\ Without("later writes wait for open ones")))
    /\ effects' = Append(effects, n)
    /\ sent' = sent \ {n}
    /\ result' = result \cup {n}
    /\ UNCHANGED <<receipts, tail, term, deposed, accepted, newest, waiting, removals, moved,
                   epoch, known, state, unknown, table, flight, welcomes>>

\* ---------------------------------------------------------------- the leaders
Enter ==
    /\ (state = "entering") /\ (newest < epoch)
    /\ newest' = epoch
    /\ waiting' = TRUE
    /\ accepted' = IF Without("older epochs are not read") THEN accepted ELSE {}
    /\ UNCHANGED <<effects, receipts, tail, term, deposed, removals, moved, home, flight, welcomes>>

SendReceipts ==
    /\ (state = "entering") /\ (newest = epoch) /\ waiting
    /\ (tail = <<>>) \/ Without("the receipts wait for the log")
    /\ accepted' = accepted \cup {epoch}
    /\ waiting' = FALSE
    /\ welcomes' = welcomes \cup {[t |-> term, receipts |-> receipts, moved |-> moved]}
    /\ UNCHANGED <<effects, receipts, tail, term, deposed, newest, removals, moved, home, flight>>

\* A deposed leader still answers if its log is applied. The writes that it executes are lost.
SendReceiptsOfDeposed ==
    /\ (state = "entering") /\ (deposed # {})
    /\ welcomes' = welcomes \cup {[t |-> term - 1, receipts |-> r, moved |-> {}] : r \in deposed}
    /\ UNCHANGED <<shard, home, flight>>

Propose(write, adds, deletes) ==
    tail' = Append(tail, [write |-> write, adds |-> adds, deletes |-> deletes, moves |-> {}])

\* The writes that the leader no longer executes.
Foreign == moved \cup {n \in Write : \E i \in 1..Len(tail) : n \in tail[i].moves}

\* Requests of the same epoch arrive in order. If a link breaks, the last ones are never read.
Read ==
    /\ \E m \in flight :
          /\ \A k \in flight : (k.e = m.e) => (k.n >= m.n)
          /\ flight' = flight \ {m}
          /\ IF (m.t = term) /\ (m.e \in accepted) /\ (m.n \notin Foreign)
             THEN Propose(m.n, {m.n}, {}) ELSE UNCHANGED tail
    /\ UNCHANGED <<effects, receipts, term, deposed, accepted, newest, waiting, removals, moved, home, welcomes>>

HasDeletion == \E i \in 1..Len(tail) : tail[i].write = 0

\* The row of a deletion names the open writes that have a receipt, and deletes all other receipts.
Kept == IF Without("receipts wait for the home") THEN {} ELSE (receipts \cap Write) \ Ended
Covered == IF Without("a deletion spares later entries") THEN receipts \cup Write ELSE receipts

DeleteReceipts ==
    /\ (state = "serving") /\ (epoch \in accepted)
    /\ (receipts # Kept) /\ ~HasDeletion
    /\ Propose(0, {}, Covered \ Kept)
    /\ UNCHANGED <<effects, receipts, term, deposed, accepted, newest, waiting, removals, moved,
                   home, flight, welcomes>>

\* The leader has no link to the origin, and regards its node as removed.
Remove ==
    /\ (removals < MaxRemovals) /\ (newest < epoch) /\ (receipts # {})
    /\ removals' = removals + 1
    /\ accepted' = {}
    /\ Propose(0, IF Without("a removal leaves a tombstone") THEN {} ELSE {Tombstone}, Write)
    /\ UNCHANGED <<effects, receipts, term, deposed, newest, waiting, moved, home, flight, welcomes>>

\* The epochs end with the proposal, and not only with the new term that follows it (Elect). Otherwise the
\* leader would skip a write of a foreign key, and execute the next write of the same client.
Split(moves) ==
    /\ Foreign = {}
    /\ tail' = Append(tail, [write |-> 0, adds |-> {}, deletes |-> {}, moves |-> moves])
    /\ accepted' = IF Without("a hand-over ends the epochs") THEN accepted ELSE {}
    /\ UNCHANGED <<effects, receipts, term, deposed, newest, waiting, removals, moved, home, flight, welcomes>>

Commit ==
    /\ tail # <<>>
    /\ tail' = Tail(tail)
    /\ effects' = IF tail[1].write = 0 THEN effects ELSE Append(effects, tail[1].write)
    /\ receipts' = (receipts \ tail[1].deletes) \cup tail[1].adds
    /\ moved' = moved \cup tail[1].moves
    /\ UNCHANGED <<term, deposed, accepted, newest, waiting, removals, home, flight, welcomes>>

\* The new leader inherits the first k entries of the tail.
Elect(k) ==
    /\ term < MaxTerm
    /\ k <= Len(tail)
    /\ term' = term + 1
    /\ tail' = SubSeq(tail, 1, k)
    /\ deposed' = IF tail = <<>> THEN {receipts} ELSE {}
    /\ accepted' = {}
    /\ newest' = 0
    /\ waiting' = FALSE
    /\ UNCHANGED <<effects, receipts, removals, moved, home, flight, welcomes>>

Next ==
    \/ \E n \in Write : Send(n) \/ TakeAnswer(n) \/ SendToChild(n)
    \/ LearnTable
    \/ NewEpoch
    \/ TakeReceipts
    \/ Enter
    \/ SendReceipts
    \/ SendReceiptsOfDeposed
    \/ Read
    \/ DeleteReceipts
    \/ Remove
    \/ \E moves \in Splits : Split(moves)
    \/ Commit
    \/ \E k \in 0..3 : Elect(k)

\* ----------------------------------------------------------------- invariants
TypeOK == ((sent \cup Ended) \subseteq Write) /\ (receipts \subseteq (Write \cup {Tombstone}))

\* A write that the origin regards as not executed has no effect. So -CLUSTERDOWN is true.
UnsentHasNoEffect == \A n \in Write : (n \notin (sent \cup Ended)) => (Times(n) = 0)

AtMostOnce == \A n \in Write : Times(n) <= 1

\* The writes take effect in their order. Only a write that ended with -INDETERMINATE may be left out.
InOrder ==
    \A i \in 1..Len(effects) : \A k \in Write :
        (k < effects[i]) => ((k \in unknown) \/ (\E j \in 1..(i - 1) : effects[j] = k))
===============================================================================
