------------------------------ MODULE Forwarding ------------------------------
(***************************************************************************)
(* This model describes how a forwarded write takes effect exactly once:   *)
(* law L8 of src/ARCHITECTURE.md, and the protocol in                      *)
(* src/router/forward/origin.h.                                            *)
(*                                                                         *)
(* A node, called the origin, forwards the writes of one client to the     *)
(* leader of a shard.  Leaders change, links break, and messages are late. *)
(* The entry with the effect of a write also contains the number of the    *)
(* write, which the shard keeps as a receipt.  Here no receipt is ever     *)
(* deleted: see the model Receipts.                                        *)
(*                                                                         *)
(* When the leader or the link changes, the origin begins a new epoch: it  *)
(* enters at the leader, which ignores requests of older epochs from then  *)
(* on, and notes the last index of its log.  When it has applied this      *)
(* index, it sends the receipts.  An open write without a receipt cannot   *)
(* take effect any more, so the origin sends it again.                     *)
(*                                                                         *)
(* A write may also have no effect, such as a SETNX that finds the key.    *)
(* Then the result exists only in the answer.  The next entry of the same  *)
(* client contains this result as well.  Otherwise the origin could repeat *)
(* the write after a later one has taken effect.                           *)
(*                                                                         *)
(* Raft is abstract.  `log' is what is committed.  The leader of term t    *)
(* has `tail[t]' on top of the first `base[t]' entries.  Only the newest   *)
(* leader commits entries.  An older one may not know yet that it is       *)
(* deposed: it still executes writes, but their entries are lost.          *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Write,         \* the numbers of the client's writes, in their order
    MaxTerm,
    MaxEpoch,
    Rare,          \* includes origins that enter at deposed leaders, GiveUp, TakeUnknown and Drop
    Gap            \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "answers follow the commit",
    "only the last request is answered",
    "receipts wait for the last index",
    "older epochs are not read",
    "requests are for one term",
    "repeats wait for the receipts",
    "entries contain earlier results",
    "dropped writes have no entry"}

Without(rule) == Gap = rule

VARIABLES
    log,       \* committed entries [n, with]: a write, and earlier writes without an effect
    tail,      \* tail[t]: entries of the leader of term t that are not committed
    base,      \* base[t]: number of committed entries below tail[t]
    term,      \* the newest term
    served,    \* terms whose no-op was committed, so that their leaders serve requests
    accepted,  \* accepted[t]: the newest epoch that the leader of term t has accepted
    kept,      \* kept[t]: writes without an effect whose results are in no entry yet
    epoch,     \* the newest epoch of the origin
    entered,   \* [t, e, i]: term, epoch and last index in the newest answer to entering
    open,      \* writes that the origin has not answered
    logged,    \* open writes that may be in the log, as far as the origin knows
    asked,     \* asked[n]: [t, e] where write n was sent last
    flight,    \* requests under way [n, t, e, open]
    welcomes,  \* answers to entering under way [t, e, i]
    answers,   \* answers under way [n, t, e, r]
    result     \* result[n]: "none yet", "done", "no effect" or "unknown"

vars == <<log, tail, base, term, served, accepted, kept, epoch, entered, open, logged, asked, flight, welcomes, answers, result>>
raft == <<log, tail, base, term, served>>
leader == <<accepted, kept>>

Terms == 1..MaxTerm
Never == [t |-> 0, e |-> 0]

Init ==
    /\ log = <<>>
    /\ tail = [t \in Terms |-> <<>>]
    /\ base = [t \in Terms |-> 0]
    /\ term = 1
    /\ served = {}
    /\ accepted = [t \in Terms |-> 0]
    /\ kept = [t \in Terms |-> {}]
    /\ epoch = 1
    /\ entered = [t |-> 0, e |-> 0, i |-> 0]
    /\ open = {}
    /\ logged = {}
    /\ asked = [n \in Write |-> Never]
    /\ flight = {}
    /\ welcomes = {}
    /\ answers = {}
    /\ result = [n \in Write |-> "none yet"]

\* ---------------------------------------------------------------- the origin
Here == [t |-> entered.t, e |-> entered.e]

IsNew(n) == (result[n] = "none yet") /\ (n \notin open)

\* The write was sent in this epoch, so the leader will answer it.
IsSent(n) == (n \in open) /\ (entered.e = epoch) /\ (asked[n] = Here)

\* A new write only needs a leader. An open one may be in the log.
MaySend(n) ==
    \/ IsNew(n)
    \/ /\ n \in open
       /\ ~IsSent(n)
       /\ (n \notin logged) \/ Without("repeats wait for the receipts")

\* All earlier writes are answered, or were sent in this epoch, too.
IsNext(n) == \A k \in Write : (k < n) => (~IsNew(k) /\ ((k \notin open) \/ IsSent(k)))

Send(n) ==
    /\ entered.e = epoch
    /\ MaySend(n)
    /\ IsNext(n)
    /\ open' = open \cup {n}
    /\ logged' = logged \cup {n}
    /\ asked' = [asked EXCEPT ![n] = Here]
    /\ flight' = flight \cup {[n |-> n, t |-> entered.t, e |-> entered.e, open |-> open]}
    /\ UNCHANGED <<raft, leader, epoch, entered, welcomes, answers, result>>

\* The link has broken, or another leader is known.
NewEpoch ==
    /\ epoch < MaxEpoch
    /\ epoch' = epoch + 1
    /\ UNCHANGED <<raft, leader, entered, open, logged, asked, flight, welcomes, answers, result>>

TakeWelcome(w) ==
    /\ welcomes' = welcomes \ {w}
    /\ IF (w.e = epoch) /\ (w.t >= entered.t) THEN entered' = w ELSE UNCHANGED entered
    /\ UNCHANGED <<raft, leader, epoch, open, logged, asked, flight, answers, result>>

\* The origin ends the writes of set `ended'. The result of write n is r[n].
End(ended, r) ==
    /\ open' = open \ ended
    /\ logged' = logged \ ended
    /\ result' = [n \in Write |-> IF n \in ended THEN r[n] ELSE result[n]]

\* The writes of older epochs that may be in the log.
Older == {n \in logged : ~IsSent(n)}

\* The receipts of the leader at which the origin has entered: of writes with and without an effect.
Done == {log[i].n : i \in 1..base[entered.t]}
Kept == Done \cup {n \in Write : \E i \in 1..base[entered.t] : n \in log[i].with}

\* The leader has applied its log up to the index of its answer, and sends the receipts. No later
\* entry has an older write, so it does not matter how long they are under way. The older writes
\* without a receipt were not executed and never will be, so they may be sent again.
TakeReceipts ==
    /\ (entered.e = epoch) /\ (Older # {})
    /\ base[entered.t] >= entered.i
    /\ open' = open \ (Older \cap Kept)
    /\ logged' = logged \ Older
    /\ result' = [n \in Write |-> IF n \notin (Older \cap Kept) THEN result[n]
                                  ELSE IF n \in Done THEN "done" ELSE "no effect"]
    /\ UNCHANGED <<raft, leader, epoch, entered, asked, flight, welcomes, answers>>

\* The origin answers a write itself: no leader was found in time, or the write is a transaction
\* whose watches were lost.
GiveUp(n) ==
    /\ IsNew(n) \/ ((n \in open) /\ ~IsSent(n))
    /\ End({n}, [k \in Write |-> IF k \in logged THEN "unknown" ELSE "no effect"])
    /\ UNCHANGED <<raft, leader, epoch, entered, asked, flight, welcomes, answers>>

IsExpected(a) == Without("only the last request is answered") \/ (asked[a.n] = [t |-> a.t, e |-> a.e])

TakeAnswer(a) ==
    /\ answers' = answers \ {a}
    /\ End({n \in open : (n = a.n) /\ IsExpected(a)}, [n \in Write |-> a.r])
    /\ UNCHANGED <<raft, leader, epoch, entered, asked, flight, welcomes>>

\* The leader answers a write with an effect as soon as its entry is committed. Such an answer is
\* true forever, so it does not matter how long it is under way, and in which epoch it was sent.
TakeDone(i) ==
    /\ i <= Len(log)
    /\ log[i].n \in open
    /\ End({log[i].n}, [n \in Write |-> "done"])
    /\ UNCHANGED <<raft, leader, epoch, entered, asked, flight, welcomes, answers>>

\* The leader has executed the write, but no majority stores its log. So it answers with an error.
TakeUnknown(n) ==
    /\ n \in logged
    /\ \A m \in flight : (m.n # n) \/ (m.e # asked[n].e)
    /\ End({n}, [k \in Write |-> "unknown"])
    /\ UNCHANGED <<raft, leader, epoch, entered, asked, flight, welcomes, answers>>

\* ---------------------------------------------------------------- the leaders
\* L9: a leader serves once its own no-op is committed, until it notices that it is deposed.
Serves(t) == t \in served

LastIndex(t) == IF Without("receipts wait for the last index") THEN base[t] ELSE base[t] + Len(tail[t])

Welcome(t) ==
    /\ Serves(t)
    /\ accepted[t] < epoch
    /\ accepted' = [accepted EXCEPT ![t] = epoch]
    /\ kept' = [kept EXCEPT ![t] = {}]
    /\ welcomes' = welcomes \cup {[t |-> t, e |-> epoch, i |-> LastIndex(t)]}
    /\ UNCHANGED <<raft, epoch, entered, open, logged, asked, flight, answers, result>>

Answer(m, r) == [n |-> m.n, t |-> m.t, e |-> m.e, r |-> r]

\* The entry also contains the earlier results that the origin did not have when it sent the write.
Entry(m, t) ==
    [n |-> m.n, with |-> IF Without("entries contain earlier results") THEN {} ELSE kept[t] \cap m.open]

ExecuteWithEffect(m, t) ==
    /\ tail' = [tail EXCEPT ![t] = Append(@, Entry(m, t))]
    /\ kept' = [kept EXCEPT ![t] = {}]
    /\ answers' = IF Without("answers follow the commit") THEN answers \cup {Answer(m, "done")}
                  ELSE answers

\* An answer without an entry leaves only while this is the leader indeed (lease or round).
ExecuteWithoutEffect(m, t) ==
    /\ kept' = [kept EXCEPT ![t] = @ \cup {m.n}]
    /\ answers' = IF t = term THEN answers \cup {Answer(m, "no effect")} ELSE answers
    /\ UNCHANGED tail

IsRefused(m, t) ==
    \/ (m.t # t) /\ ~Without("requests are for one term")
    \/ (m.e # accepted[t]) /\ ~Without("older epochs are not read")

\* Requests of the same epoch arrive in order. If a link breaks, the last ones are never read.
Read(m, t) ==
    /\ Serves(t)
    /\ \A k \in flight : (k.e = m.e) => (k.n >= m.n)
    /\ flight' = flight \ {m}
    /\ IF IsRefused(m, t) THEN UNCHANGED <<tail, kept, answers>>
       ELSE ExecuteWithEffect(m, t) \/ ExecuteWithoutEffect(m, t)
    /\ UNCHANGED <<log, base, term, served, accepted, epoch, entered, open, logged, asked, welcomes, result>>

\* The writes of epoch e for which their leader has made no entry, and neither for a later write.
IsAfter(n, entries) == Without("dropped writes have no entry") \/ (\A i \in 1..Len(entries) : entries[i].n < n)
Unrecorded(e) == {n \in logged : (asked[n].e = e) /\ IsAfter(n, log \o tail[asked[n].t])}

\* The leader of an older epoch is the origin's own node, and has dropped the requests of this epoch.
\* So the origin needs no receipts to know that these writes have had no effect.
Drop(e, writes) ==
    /\ e < epoch
    /\ (writes # {}) /\ (writes \subseteq Unrecorded(e))
    /\ flight' = {m \in flight : m.e # e}
    /\ logged' = logged \ writes
    /\ UNCHANGED <<raft, leader, epoch, entered, open, asked, welcomes, answers, result>>

\* The oldest entry of the newest leader's tail is on a quorum.
Commit ==
    /\ Serves(term)
    /\ tail[term] # <<>>
    /\ log' = Append(log, tail[term][1])
    /\ tail' = [tail EXCEPT ![term] = SubSeq(@, 2, Len(@))]
    /\ base' = [base EXCEPT ![term] = @ + 1]
    /\ UNCHANGED <<term, served, leader, epoch, entered, open, logged, asked, flight, welcomes, answers, result>>

\* The no-op of a new term commits what the leader inherited, before it serves anything.
CommitNoop ==
    /\ ~Serves(term)
    /\ served' = served \cup {term}
    /\ log' = log \o tail[term]
    /\ tail' = [tail EXCEPT ![term] = <<>>]
    /\ base' = [base EXCEPT ![term] = Len(log) + Len(tail[term])]
    /\ UNCHANGED <<term, leader, epoch, entered, open, logged, asked, flight, welcomes, answers, result>>

\* The new leader inherits the first k entries of t's tail. A later no-op buries older tails.
Elect(t, k) ==
    /\ term < MaxTerm
    /\ \A s \in served : t >= s
    /\ t <= term
    /\ k <= Len(tail[t])
    /\ term' = term + 1
    /\ tail' = [tail EXCEPT ![term + 1] = SubSeq(tail[t], 1, k)]
    /\ base' = [base EXCEPT ![term + 1] = Len(log)]
    /\ UNCHANGED <<log, served, leader, epoch, entered, open, logged, asked, flight, welcomes, answers, result>>

\* The terms of leaders that are not deposed. What a deposed leader executes is lost and not answered.
Present == {t \in Terms : \A s \in served : t >= s}

\* To limit the number of states, Next leaves out what makes no difference for the origin: a deposed
\* leader that executes writes.
Next ==
    \/ \E n \in Write : Send(n)
    \/ NewEpoch
    \/ \E w \in welcomes : TakeWelcome(w)
    \/ TakeReceipts
    \/ \E n \in (IF Rare THEN Write ELSE {}) : GiveUp(n)
    \/ \E n \in (IF Rare THEN Write ELSE {}) : TakeUnknown(n)
    \/ \E a \in answers : TakeAnswer(a)
    \/ \E i \in 1..Len(log) : TakeDone(i)
    \/ \E t \in (IF Rare THEN Terms ELSE Present) : Welcome(t)
    \/ \E m \in flight, t \in Present : Read(m, t)
    \/ \E e \in (IF Rare THEN 1..epoch ELSE {}) : Drop(e, Unrecorded(e))
    \/ Commit
    \/ CommitNoop
    \/ \E t \in Terms, k \in 0..2 : Elect(t, k)

Spec == Init /\ [][Next]_vars

\* ---------------------------------------------------------------- invariants
TypeOK ==
    /\ term \in Terms
    /\ served \subseteq 1..term
    /\ open \subseteq Write
    /\ logged \subseteq open

Times(n) == Cardinality({i \in 1..Len(log) : log[i].n = n})

AtMostOnce == \A n \in Write : Times(n) <= 1

\* A write that was answered with "done" is committed.
DoneTookEffect == \A n \in Write : (result[n] = "done") => (Times(n) = 1)

\* A write that was answered with "no effect" is never executed later.
NoEffectStays == \A n \in Write : (result[n] = "no effect") => (Times(n) = 0)

\* The writes of the client take effect in their order.
InOrder == \A i \in 1..Len(log) : \A j \in 1..Len(log) : (i < j) => (log[i].n <= log[j].n)
===============================================================================
