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
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Write,         \* the numbers of the client's writes, in their order
    MaxEpoch,
    MaxTerm,
    MaxRemovals,
    Gap            \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "the receipts wait for the log",
    "older epochs are not read",
    "older terms are not trusted",
    "receipts wait for the home",
    "a deletion spares later entries",
    "a removal leaves a tombstone"}

Without(rule) == Gap = rule

VARIABLES
    effects,    \* the committed writes, in their order
    receipts,   \* the committed receipts
    tail,       \* entries [write, adds, deletes] that are not committed; write 0: none
    term,
    deposed,    \* {the receipts of the leader of the term before}; {}: it cannot send them
    accepted,   \* the epochs whose requests the leader executes
    newest,     \* the newest epoch that has entered at the leader
    waiting,    \* the leader still has to answer this epoch
    removals,
    epoch,      \* the newest epoch of the origin
    known,      \* the newest term in which the origin has sent requests
    state,      \* "entering" or "serving"
    sent,       \* the writes that were sent and may have taken effect
    result,     \* the writes whose result the origin has
    unknown,    \* the writes that the origin has answered with -INDETERMINATE
    flight,     \* requests [n, t, e] under way
    welcomes    \* answers to entering [t, receipts] under way

shard == <<effects, receipts, tail, term, deposed, accepted, newest, waiting, removals>>
home == <<epoch, known, state, sent, result, unknown>>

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
    /\ epoch = 1
    /\ known = 0
    /\ state = "entering"
    /\ sent = {}
    /\ result = {}
    /\ unknown = {}
    /\ flight = {}
    /\ welcomes = {}

\* ----------------------------------------------------------------- the origin
Ended == result \cup unknown

Send(n) ==
    /\ state = "serving"
    /\ n \notin (sent \cup Ended)
    /\ \A k \in Write : (k < n) => (k \in (sent \cup Ended))
    /\ sent' = sent \cup {n}
    /\ flight' = flight \cup {[n |-> n, t |-> known, e |-> epoch]}
    /\ UNCHANGED <<shard, epoch, known, state, result, unknown, welcomes>>

\* The link or the leader has changed.
NewEpoch ==
    /\ epoch < MaxEpoch
    /\ epoch' = epoch + 1
    /\ state' = "entering"
    /\ welcomes' = {}
    /\ UNCHANGED <<shard, known, sent, result, unknown, flight>>

TakeReceipts ==
    /\ state = "entering"
    /\ \E w \in welcomes :
          /\ (w.t >= known) \/ Without("older terms are not trusted")
          /\ known' = w.t
          /\ result' = result \cup (sent \cap w.receipts)
          /\ unknown' = IF Tombstone \in w.receipts THEN unknown \cup (sent \ w.receipts) ELSE unknown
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
    /\ UNCHANGED <<shard, epoch, known, state, unknown, flight, welcomes>>

\* ---------------------------------------------------------------- the leaders
Enter ==
    /\ (state = "entering") /\ (newest < epoch)
    /\ newest' = epoch
    /\ waiting' = TRUE
    /\ accepted' = IF Without("older epochs are not read") THEN accepted ELSE {}
    /\ UNCHANGED <<effects, receipts, tail, term, deposed, removals, home, flight, welcomes>>

SendReceipts ==
    /\ (state = "entering") /\ (newest = epoch) /\ waiting
    /\ (tail = <<>>) \/ Without("the receipts wait for the log")
    /\ accepted' = accepted \cup {epoch}
    /\ waiting' = FALSE
    /\ welcomes' = welcomes \cup {[t |-> term, receipts |-> receipts]}
    /\ UNCHANGED <<effects, receipts, tail, term, deposed, newest, removals, home, flight>>

\* A deposed leader still answers if its log is applied. The writes that it executes are lost.
SendReceiptsOfDeposed ==
    /\ (state = "entering") /\ (deposed # {})
    /\ welcomes' = welcomes \cup {[t |-> term - 1, receipts |-> r] : r \in deposed}
    /\ UNCHANGED <<shard, home, flight>>

Propose(write, adds, deletes) == tail' = Append(tail, [write |-> write, adds |-> adds, deletes |-> deletes])

\* Requests of the same epoch arrive in order. If a link breaks, the last ones are never read.
Read ==
    /\ \E m \in flight :
          /\ \A k \in flight : (k.e = m.e) => (k.n >= m.n)
          /\ flight' = flight \ {m}
          /\ IF (m.t = term) /\ (m.e \in accepted) THEN Propose(m.n, {m.n}, {}) ELSE UNCHANGED tail
    /\ UNCHANGED <<effects, receipts, term, deposed, accepted, newest, waiting, removals, home, welcomes>>

HasDeletion == \E i \in 1..Len(tail) : tail[i].write = 0

\* The row of a deletion names the open writes that have a receipt, and deletes all other receipts.
Kept == IF Without("receipts wait for the home") THEN {} ELSE (receipts \cap Write) \ Ended
Covered == IF Without("a deletion spares later entries") THEN receipts \cup Write ELSE receipts

DeleteReceipts ==
    /\ (state = "serving") /\ (epoch \in accepted)
    /\ (receipts # Kept) /\ ~HasDeletion
    /\ Propose(0, {}, Covered \ Kept)
    /\ UNCHANGED <<effects, receipts, term, deposed, accepted, newest, waiting, removals, home, flight, welcomes>>

\* The leader has no link to the origin, and regards its node as removed.
Remove ==
    /\ (removals < MaxRemovals) /\ (newest < epoch) /\ (receipts # {})
    /\ removals' = removals + 1
    /\ accepted' = {}
    /\ Propose(0, IF Without("a removal leaves a tombstone") THEN {} ELSE {Tombstone}, Write)
    /\ UNCHANGED <<effects, receipts, term, deposed, newest, waiting, home, flight, welcomes>>

Commit ==
    /\ tail # <<>>
    /\ tail' = Tail(tail)
    /\ effects' = IF tail[1].write = 0 THEN effects ELSE Append(effects, tail[1].write)
    /\ receipts' = (receipts \ tail[1].deletes) \cup tail[1].adds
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
    /\ UNCHANGED <<effects, receipts, removals, home, flight, welcomes>>

Next ==
    \/ \E n \in Write : Send(n) \/ TakeAnswer(n)
    \/ NewEpoch
    \/ TakeReceipts
    \/ Enter
    \/ SendReceipts
    \/ SendReceiptsOfDeposed
    \/ Read
    \/ DeleteReceipts
    \/ Remove
    \/ Commit
    \/ \E k \in 0..3 : Elect(k)

\* ----------------------------------------------------------------- invariants
TypeOK == ((sent \cup Ended) \subseteq Write) /\ (receipts \subseteq (Write \cup {Tombstone}))

\* A write that the origin regards as not executed has no effect. So -CLUSTERDOWN is true.
UnsentHasNoEffect == \A n \in Write : (n \notin (sent \cup Ended)) => (Times(n) = 0)

AtMostOnce == \A n \in Write : Times(n) <= 1
===============================================================================
