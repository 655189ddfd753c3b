-------------------------------- MODULE Batch --------------------------------
(***************************************************************************)
(* This model describes one call of SendMessageBatch, which an SDK repeats *)
(* at any node until it has an answer (conf/guide/sqs.md).  Leaders and    *)
(* the node of the client fail.  Between any two steps, a consumer may     *)
(* delete a message, and an operator may tighten the limits of the queue.  *)
(*                                                                         *)
(* A message id is the number of the attempt that has made it.  The log is *)
(* a sequence of states of the shard: each entry is the state after it.    *)
(* An attempt stays under way after the client has given it up, so it may  *)
(* be executed after later attempts.  Forwarding shows that each attempt   *)
(* is executed at most once.                                               *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    Nodes,
    MaxAttempt,   \* how often the SDK sends the batch
    Gap           \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "all attempts have the same token",
    "the token is in the entry of its messages",
    "leaders find uncommitted tokens",
    "the token is checked before the limits",
    "the token outlives its messages",
    "a repeat waits for the commit"}

Without(rule) == Gap = rule

VARIABLES
    applied,    \* the state after the last committed entry
    ahead,      \* the states after the entries that are not committed
    attempts,   \* [phase, ids, gate] for each attempt; while it is under way, also its token
    count,      \* the number of attempts so far
    home,       \* the node of the newest attempt; 0: the client has no connection
    answer      \* the ids that the client has received, NoAnswer before

vars == <<applied, ahead, attempts, count, home, answer>>

\* The batch has two messages.  The tight limit refuses the large one, whose id is then 0.
Messages == {"small", "large"}
Attempts == 1..MaxAttempt
NoAnswer == [m \in Messages |-> 0]
Unsent == [phase |-> "unsent", ids |-> NoAnswer, gate |-> 0]
Ended == [phase |-> "ended", ids |-> NoAnswer, gate |-> 0]

Init ==
    /\ applied = [stored |-> {}, deleted |-> {}, tokens |-> {}, isTight |-> FALSE]
    /\ ahead = <<>>
    /\ attempts = [a \in Attempts |-> Unsent]
    /\ count = 0
    /\ home = 0
    /\ answer = NoAnswer

\* The memory of the leader.
Hot == IF Len(ahead) = 0 THEN applied ELSE ahead[Len(ahead)]

\* ----------------------------------------------------------------- the client
\* The token is a digest of the request.  In the gap, each node makes its own.
Send(node) ==
    /\ (home = 0) /\ (answer = NoAnswer) /\ (count < MaxAttempt)
    /\ count' = count + 1
    /\ home' = node
    /\ attempts' = [attempts EXCEPT ![count + 1] = [phase |-> "sent", ids |-> NoAnswer, gate |-> 0,
           token |-> IF Without("all attempts have the same token") THEN node ELSE 0]]
    /\ UNCHANGED <<applied, ahead, answer>>

\* The node of the client dies, or the SDK gets a timeout or status 503.
LoseHome ==
    /\ home # 0
    /\ home' = 0
    /\ attempts' = [attempts EXCEPT ![count] = IF @.phase = "executed" THEN Ended ELSE @]
    /\ UNCHANGED <<applied, ahead, count, answer>>

\* L1: the gate is the number of entries that must still be committed.
Answer ==
    /\ home # 0
    /\ (attempts[count].phase = "executed") /\ (attempts[count].gate = 0)
    /\ answer' = attempts[count].ids
    /\ home' = 0
    /\ attempts' = [attempts EXCEPT ![count] = Ended]
    /\ UNCHANGED <<applied, ahead, count>>

\* ----------------------------------------------------------------- the leader
Found(a) ==
    {t \in (IF Without("leaders find uncommitted tokens") THEN applied ELSE Hot).tokens :
        t.token = attempts[a].token}

Limited(ids) == [m \in Messages |-> IF (m = "large") /\ Hot.isTight THEN 0 ELSE ids[m]]

Reply(a, ids, gate) ==
    attempts' = [attempts EXCEPT ![a] =
        IF (a = count) /\ (home # 0) THEN [phase |-> "executed", ids |-> ids, gate |-> gate] ELSE Ended]

NewIds(a) == Limited([m \in Messages |-> a])

WithMessages(a) ==
    [Hot EXCEPT !.stored = @ \cup {<<m, a>> : m \in {n \in Messages : NewIds(a)[n] # 0}}]

WithToken(a) ==
    [WithMessages(a) EXCEPT !.tokens = @ \cup {[token |-> attempts[a].token, ids |-> NewIds(a)]}]

Entries(a) ==
    IF Without("the token is in the entry of its messages")
    THEN <<WithMessages(a), WithToken(a)>> ELSE <<WithToken(a)>>

Store(a) ==
    /\ attempts[a].phase = "sent"
    /\ Found(a) = {}
    /\ ahead' = ahead \o Entries(a)
    /\ Reply(a, NewIds(a), Len(ahead) + Len(Entries(a)))
    /\ UNCHANGED <<applied, count, home, answer>>

Repeat(a) ==
    /\ attempts[a].phase = "sent"
    /\ \E t \in Found(a) :
           Reply(a, IF Without("the token is checked before the limits") THEN Limited(t.ids) ELSE t.ids,
                 IF Without("a repeat waits for the commit") THEN 0 ELSE Len(ahead))
    /\ UNCHANGED <<applied, ahead, count, home, answer>>

\* In the gap, the messages themselves are the only record of the call.
Delete(m, id) ==
    /\ (<<m, id>> \in applied.stored) /\ (<<m, id>> \in Hot.stored)
    /\ ahead' = Append(ahead, [Hot EXCEPT !.stored = @ \ {<<m, id>>}, !.deleted = @ \cup {m},
           !.tokens = IF Without("the token outlives its messages") /\ (Cardinality(Hot.stored) = 1)
                      THEN {} ELSE @])
    /\ UNCHANGED <<applied, attempts, count, home, answer>>

Tighten ==
    /\ ~Hot.isTight
    /\ ahead' = Append(ahead, [Hot EXCEPT !.isTight = TRUE])
    /\ UNCHANGED <<applied, attempts, count, home, answer>>

Commit ==
    /\ Len(ahead) > 0
    /\ applied' = Head(ahead)
    /\ ahead' = Tail(ahead)
    /\ attempts' = [a \in Attempts |->
           IF attempts[a].gate > 0 THEN [attempts[a] EXCEPT !.gate = @ - 1] ELSE attempts[a]]
    /\ UNCHANGED <<count, home, answer>>

\* Entries that the new leader keeps count as committed before the election.
Elect ==
    /\ Len(ahead) > 0
    /\ ahead' = <<>>
    /\ attempts' = [a \in Attempts |-> IF attempts[a].gate > 0 THEN Ended ELSE attempts[a]]
    /\ UNCHANGED <<applied, count, home, answer>>

Next ==
    \/ \E node \in Nodes : Send(node)
    \/ LoseHome
    \/ Answer
    \/ \E a \in Attempts : Store(a)
    \/ \E a \in Attempts : Repeat(a)
    \/ \E m \in Messages : \E id \in Attempts : Delete(m, id)
    \/ Tighten
    \/ Commit
    \/ Elect

Spec == Init /\ [][Next]_vars

\* ----------------------------------------------------------------- invariants
TypeOK ==
    /\ applied.stored \subseteq (Messages \X Attempts)
    /\ applied.deleted \subseteq Messages
    /\ \A a \in Attempts : attempts[a].gate <= Len(ahead)
    /\ count <= MaxAttempt
    /\ home \in (Nodes \cup {0})

Copies(m) == {id \in Attempts : <<m, id>> \in applied.stored}

StoredOnce == \A m \in Messages : Cardinality(Copies(m)) <= 1

DeletedStaysDeleted == \A m \in applied.deleted : Copies(m) = {}

FailedIsNotStored ==
    \A m \in Messages :
        (answer = NoAnswer) \/ (answer[m] # 0) \/ ((Copies(m) = {}) /\ (m \notin applied.deleted))

AcknowledgedIsStored ==
    \A m \in Messages : (answer[m] = 0) \/ (answer[m] \in Copies(m)) \/ (m \in applied.deleted)
===============================================================================
