--------------------------- MODULE SnapshotOrdering ---------------------------
(***************************************************************************)
(* This model describes what one member of a shard makes durable, and in   *)
(* which order: laws L2 to L5 of src/ARCHITECTURE.md.  A power cut can     *)
(* come between any two steps.                                             *)
(*                                                                         *)
(*   fold        The rows that result from applying entries in order.      *)
(*   mark        The flushed index, as recorded in the write-ahead log:    *)
(*               LevelDB durably contains the fold of all entries up to    *)
(*               this index.                                               *)
(*   base        The log start: entries up to this index are compacted.    *)
(*   generation  One LevelDB database of the shard.  The file CURRENT      *)
(*               names the valid one.                                      *)
(*   install     The replacement of the member's rows by a received        *)
(*               snapshot, which first fills the other generation.         *)
(*                                                                         *)
(* The other members are an environment.  `log' contains the committed     *)
(* entries.  `proposed' contains the entry that the leader has proposed    *)
(* after them.  A proposal can be lost together with its leader, so the    *)
(* member may store an entry that is never committed.  The member may also *)
(* learn that an entry is committed before its own disk contains the       *)
(* entry.  If the constant Alone is TRUE, the member is the only voter,    *)
(* and an entry is committed when the member's own log is synced.          *)
(*                                                                         *)
(* Each file is modelled as a list of states.  The first state is synced,  *)
(* and a reader sees the last one.  After a power cut, the file has any    *)
(* one of these states.  If only the process ends, the page cache keeps    *)
(* the whole list, and the next start finds the list unchanged.            *)
(*                                                                         *)
(* Each row is a pair <<index, term>> of the entry that wrote it.  Rows    *)
(* are listed in the order in which LevelDB received them, so an entry     *)
(* that was applied twice is visible.                                      *)
(*                                                                         *)
(* There are three kinds of entries.  An entry of the kind "rows" has      *)
(* rows.  After an entry of the kind "sweep", which also has rows, LevelDB *)
(* may delete all older rows.  An entry of the kind "noop" has no rows.    *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    MaxIndex,      \* largest length of the log
    Kinds,         \* the kinds of entries that are proposed
    MaxTerm,       \* limits how often a proposal is lost with its leader
    MaxCrash,      \* largest number of power cuts
    MaxKill,       \* how often the process ends without a power cut
    MaxLoss,       \* how often all rows or the whole write-ahead log are lost
    MaxError,      \* how often LevelDB returns an error for a write
    Installs,      \* whether the leader sends snapshots
    Alone,         \* whether the member is the only voter
    Gap            \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "acknowledgements follow the sync",
    "flushes wait for the log",
    "flushes wait for the entry itself",
    "flushes are synced",
    "every flush is synced",
    "flushes are in order",
    "rows never precede their index",
    "the index never precedes its rows",
    "an error closes LevelDB",
    "sweeps follow flushes",
    "the mark follows the flush",
    "the mark reads the open generation",
    "the base follows the mark",
    "a start resumes compaction",
    "removal follows the base",
    "a published generation is complete",
    "CURRENT is synced",
    "the reset follows CURRENT",
    "old rows outlive the install",
    "new rows outlive the rollback",
    "a log that contains the snapshot stays",
    "installs are above the commit index",
    "installs are not below the mark",
    "installed rows are labelled",
    "exports wait for the flush",
    "a start syncs the log",
    "a start syncs CURRENT",
    "a start syncs LevelDB",
    "a start drops a log with a hole",
    "a start commits nothing",
    "a start applies from the applied index",
    "a start compares rows and mark",
    "a member without its log does not vote"}

Without(rule) == Gap = rule

VARIABLES
    log,          \* committed entries [term, kind]
    proposed,     \* at most one entry that the leader has proposed
    term,         \* term of the leader
    mode,         \* "run", "rows_lost", "refused" (votes or acknowledged entries are lost), "down"
    wal,          \* states of the member's write-ahead log [base, baseTerm, mark, entries]
    removed,      \* log segments with entries up to this index are deleted
    walIsLost,    \* the next start finds no log
    current,      \* states of the file CURRENT: it names generation 1 or 2
    generations,  \* the two generations
    applied,      \* applied index (volatile)
    appliedTerm,  \* term of the applied entry (volatile)
    committed,    \* commit index that the member knows (volatile)
    buffer,       \* rows in the active row buffer
    frozen,       \* row buffers that are being flushed: at most one
    storeFailed,  \* LevelDB has returned an error, and was not opened again yet
    install,      \* progress of an install [step, index, term]
    promised,     \* the member has acknowledged entries up to this index; only invariants read it
    crashes, kills, losses, errors  \* how often each has happened

vars == <<log, proposed, term, mode, wal, removed, walIsLost, current, generations, applied,
          appliedTerm, committed, buffer, frozen, storeFailed, install, promised, crashes, kills,
          losses, errors>>
cluster == <<log, proposed, term>>
position == <<applied, appliedTerm, committed>>
rows == <<buffer, frozen, storeFailed>>
store == <<current, generations>>
budget == <<crashes, kills, losses, errors>>

\* ---------------------------------------------------------------- definitions
Min(a, b) == IF a < b THEN a ELSE b
Max(a, b) == IF a > b THEN a ELSE b
Indexes == 1..MaxIndex

HasRows(kind) == kind \in {"rows", "sweep"}

\* Among the entries up to n, a later one lets LevelDB delete the rows of entry i.
IsSwept(i, n) == ("sweep" \in Kinds) /\ (\E s \in (i + 1)..n : log[s].kind = "sweep")
IsNeeded(i, n) == HasRows(log[i].kind) /\ ~IsSwept(i, n)
Fold(n) == SelectSeq([i \in 1..n |-> <<i, log[i].term>>], LAMBDA row : IsNeeded(row[1], n))

\* The write-ahead log.
Synced == wal[1]
Newest == wal[Len(wal)]
Last(w) == w.base + Len(w.entries)
TermAt(w, i) == IF i = w.base THEN w.baseTerm ELSE w.entries[i - w.base].term
Holds(w, i, t) == IF (i < w.base) \/ (i > Last(w)) THEN FALSE ELSE TermAt(w, i) = t

\* How far a log w equals the leader's.  Two logs that have an equal entry are equal up to
\* this entry, so it is enough to count.
LeaderLog == log \o proposed
Matched(w) ==
    w.base + Cardinality({i \in (w.base + 1)..Min(Last(w), Len(LeaderLog)) :
                              w.entries[i - w.base] = LeaderLog[i]})

\* CURRENT names one generation.  From its replacement until the member adopts the
\* new rows, the old generation is the open one.
Named == current[Len(current)]
Opened == IF install.step \in {"renamed", "published"} THEN 3 - Named ELSE Named
Db == generations[Opened]

LogFrom(i, t) == [base |-> i, baseTerm |-> t, mark |-> i, entries |-> <<>>]
EmptyWal == LogFrom(0, 0)
EmptyGeneration ==
    [complete |-> TRUE, rows |-> <<>>, index |-> 0, term |-> 0, installed |-> FALSE,
     unsynced |-> <<>>, syncedIndex |-> 0, syncedTerm |-> 0]
NoGeneration == [EmptyGeneration EXCEPT !.complete = FALSE]
NoInstall == [step |-> "none", index |-> 0, term |-> 0]

Init ==
    /\ log = <<>>
    /\ proposed = <<>>
    /\ term = 1
    /\ mode = "run"
    /\ wal = <<EmptyWal>>
    /\ removed = 0
    /\ walIsLost = FALSE
    /\ current = <<1>>
    /\ generations = <<EmptyGeneration, NoGeneration>>
    /\ applied = 0
    /\ appliedTerm = 0
    /\ committed = 0
    /\ buffer = <<>>
    /\ frozen = <<>>
    /\ storeFailed = FALSE
    /\ install = NoInstall
    /\ promised = 0
    /\ crashes = 0
    /\ kills = 0
    /\ losses = 0
    /\ errors = 0

\* ---------------------------------------------------------- the other members
Propose(kind) ==
    /\ ~Alone
    /\ proposed = <<>>
    /\ Len(log) < MaxIndex
    /\ proposed' = <<[term |-> term, kind |-> kind]>>
    /\ UNCHANGED <<log, term, mode, wal, removed, walIsLost, store, position, rows, install,
                   promised, budget>>

\* A quorum stores the proposal, with this member or without it.
Choose ==
    /\ proposed # <<>>
    /\ log' = log \o proposed
    /\ proposed' = <<>>
    /\ UNCHANGED <<term, mode, wal, removed, walIsLost, store, position, rows, install, promised,
                   budget>>

\* The leader is lost, and the next leader never received the proposal.
NewLeader ==
    /\ proposed # <<>>
    /\ term < MaxTerm
    /\ term' = term + 1
    /\ proposed' = <<>>
    /\ promised' = Min(promised, Len(log))
    /\ UNCHANGED <<log, mode, wal, removed, walIsLost, store, position, rows, install, budget>>

\* --------------------------------------------------------- the write-ahead log
IsUp == mode \in {"run", "rows_lost"}

\* The member stands still from the last step of an install until it adopts the rows.
IsInstalling == install.step \in {"filled", "renamed", "published"}

\* One batch is written at a time.
HasRoom == Len(wal) < 2
WriteLog(w) == wal' = Append(wal, w)

\* The next entry of the leader's log replaces what does not match.
Receive ==
    /\ IsUp
    /\ ~IsInstalling
    /\ HasRoom
    /\ Matched(Newest) < Len(LeaderLog)
    /\ WriteLog([Newest EXCEPT !.entries =
           Append(SubSeq(@, 1, Matched(Newest) - Newest.base), LeaderLog[Matched(Newest) + 1])])
    /\ promised' = IF Without("acknowledgements follow the sync")
                   THEN Max(promised, Matched(Newest) + 1) ELSE promised
    /\ UNCHANGED <<cluster, mode, removed, walIsLost, store, position, rows, install, budget>>

\* fdatasync, and then the acknowledgement.
SyncWal ==
    /\ IsUp
    /\ Len(wal) > 1
    /\ wal' = <<Newest>>
    /\ promised' = IF Alone THEN promised ELSE Max(promised, Matched(Newest))
    /\ UNCHANGED <<cluster, mode, removed, walIsLost, store, position, rows, install, budget>>

Learn ==
    /\ IsUp
    /\ ~IsInstalling
    /\ ~Alone
    /\ committed < Min(Len(log), Matched(Newest))
    /\ committed' = Min(Len(log), Matched(Newest))
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, store, applied, appliedTerm, rows,
                   install, promised, budget>>

\* A lone voter's new term begins with a no-op, which commits everything before it.
HasOwnEntry ==
    (Newest.baseTerm = term) \/ (\E i \in 1..Len(Newest.entries) : Newest.entries[i].term = term)

ProposeAlone(kind) ==
    /\ Alone
    /\ mode = "run"
    /\ HasRoom
    /\ Last(Newest) < MaxIndex
    /\ HasOwnEntry \/ (kind = "noop")
    /\ WriteLog([Newest EXCEPT !.entries = Append(@, [term |-> term, kind |-> kind])])
    /\ UNCHANGED <<cluster, mode, removed, walIsLost, store, position, rows, install, promised,
                   budget>>

CommitAlone ==
    /\ Alone
    /\ mode = "run"
    /\ committed < Last(Synced)
    /\ TermAt(Synced, Last(Synced)) = term
    /\ committed' = Last(Synced)
    /\ log' = log \o SubSeq(Synced.entries, (Len(log) - Synced.base) + 1, Len(Synced.entries))
    /\ promised' = Last(Synced)
    /\ UNCHANGED <<proposed, term, mode, wal, removed, walIsLost, store, applied, appliedTerm, rows,
                   install, budget>>

\* ------------------------------------------------- writes to LevelDB that break a rule
\* The batch is visible, and a power cut may take it.  The same batch again changes nothing.
WriteUnsynced(db, b) ==
    IF db.index = b.index THEN db
    ELSE [db EXCEPT !.rows = @ \o b.rows, !.index = b.index, !.term = b.term, !.installed = FALSE,
                    !.unsynced = Append(@, [rows |-> b.rows, index |-> b.index, term |-> b.term])]

\* Behind a torn record LevelDB answers OK, and recovers nothing.
LosesSync(db) ==
    \/ Without("flushes are synced")
    \/ Without("every flush is synced") /\ (db.unsynced = <<>>)
    \/ Without("an error closes LevelDB") /\ (errors > 0)

\* A flush in two batches: its first half contains the rows alone, or the index alone.
IsSplit ==
    \/ Without("rows never precede their index")
    \/ Without("the index never precedes its rows")
Half(db, b) ==
    IF Without("rows never precede their index") = b.isHalf
    THEN [b EXCEPT !.rows = <<>>]
    ELSE [b EXCEPT !.index = db.index, !.term = db.term]

\* ------------------------------------------------------------ apply and flush
Entry(i) == Newest.entries[i - Newest.base]

Apply ==
    /\ mode = "run"
    /\ ~IsInstalling
    /\ applied < committed
    /\ applied + 1 > Newest.base
    /\ applied + 1 <= Last(Newest)
    /\ applied' = applied + 1
    /\ appliedTerm' = Entry(applied + 1).term
    /\ buffer' = IF HasRows(Entry(applied + 1).kind)
                 THEN Append(buffer, <<applied + 1, Entry(applied + 1).term>>) ELSE buffer
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, store, committed, frozen, storeFailed,
                   install, promised, budget>>

FrozenIndex == IF frozen = <<>> THEN Db.index ELSE frozen[Len(frozen)].index

Freeze ==
    /\ mode = "run"
    /\ install.step = "none"
    /\ Len(frozen) < (IF Without("flushes are in order") THEN 2 ELSE 1)
    /\ applied > FrozenIndex
    /\ frozen' = Append(frozen,
           [rows |-> buffer, index |-> applied, term |-> appliedTerm, isHalf |-> FALSE])
    /\ buffer' = <<>>
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, store, position, storeFailed, install,
                   promised, budget>>

\* LevelDB never contains more than this member's own log contains synced (L2): the
\* entry itself, not another entry that once had its index.
MayFlush(b) ==
    \/ Holds(Synced, b.index, b.term)
    \/ Without("flushes wait for the log")
    \/ Without("flushes wait for the entry itself") /\ (b.index <= Last(Synced))

\* One synced batch contains the rows and the applied index.
WriteSynced(db, b) ==
    [db EXCEPT !.rows = @ \o b.rows, !.index = b.index, !.term = b.term, !.installed = FALSE,
               !.syncedIndex = b.index, !.syncedTerm = b.term]

\* After an error the same batch is written again, and may be there already.
Flushed(db, b) ==
    IF IsSplit THEN WriteSynced(db, Half(db, b))
    ELSE IF db.index = b.index THEN db
    ELSE IF LosesSync(db) THEN WriteUnsynced(db, b)
    ELSE WriteSynced(db, b)

Flush(k) ==
    /\ mode = "run"
    /\ k <= Len(frozen)
    /\ (k = 1) \/ Without("flushes are in order")
    /\ ~storeFailed
    /\ MayFlush(frozen[k])
    /\ generations' = [generations EXCEPT ![Opened] = Flushed(@, frozen[k])]
    /\ frozen' = IF IsSplit /\ ~frozen[k].isHalf
                 THEN [frozen EXCEPT ![k].isHalf = TRUE]
                 ELSE SubSeq(frozen, 1, k - 1) \o SubSeq(frozen, k + 1, Len(frozen))
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, current, position, buffer, storeFailed,
                   install, promised, budget>>

\* After an error the batch may be in the page cache.
FlushFails ==
    /\ mode = "run"
    /\ errors < MaxError
    /\ frozen # <<>>
    /\ ~storeFailed
    /\ MayFlush(frozen[1])
    /\ errors' = errors + 1
    /\ storeFailed' = ~Without("an error closes LevelDB")
    /\ \/ UNCHANGED generations
       \/ /\ ~Without("an error closes LevelDB")
          /\ generations' = [generations EXCEPT ![Opened] = WriteUnsynced(@, frozen[1])]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, current, position, buffer, frozen,
                   install, promised, crashes, kills, losses>>

\* When LevelDB opens, it copies what its logs contain into synced tables.
Recovered(db) == [db EXCEPT !.unsynced = <<>>, !.syncedIndex = db.index, !.syncedTerm = db.term]

Reopen ==
    /\ mode = "run"
    /\ storeFailed
    /\ storeFailed' = FALSE
    /\ generations' = [generations EXCEPT ![Opened] = Recovered(@)]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, current, position, buffer, frozen,
                   install, promised, budget>>

\* Rows are swept when the rows that no longer refer to them are flushed.
SweepLimit == IF Without("sweeps follow flushes") THEN applied ELSE Db.index

Sweep(i) ==
    /\ mode = "run"
    /\ install.step = "none"
    /\ ~storeFailed
    /\ i <= SweepLimit
    /\ log[i].kind = "sweep"
    /\ \E k \in 1..Len(Db.rows) : Db.rows[k][1] < i
    /\ generations' = [generations EXCEPT ![Opened].rows = SelectSeq(@, LAMBDA row : row[1] >= i)]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, current, position, rows, install,
                   promised, budget>>

\* ------------------------------------------- flush, then mark, then compaction
MarkLimit ==
    IF Without("the mark follows the flush") THEN applied
    ELSE IF Without("the mark reads the open generation") THEN generations[Named].index
    ELSE Db.index

\* LevelDB may flush more before the batch with the mark is written.
MarkWrite(i) ==
    /\ mode = "run"
    /\ ~storeFailed
    /\ HasRoom
    /\ i > Newest.mark
    /\ i <= MarkLimit
    /\ WriteLog([Newest EXCEPT !.mark = i])
    /\ UNCHANGED <<cluster, mode, removed, walIsLost, store, position, rows, install, promised,
                   budget>>

BaseLimit == IF Without("the base follows the mark") THEN Db.index ELSE Newest.mark

Compacted(w, i) ==
    [w EXCEPT !.base = i, !.baseTerm = TermAt(w, i),
              !.entries = SubSeq(@, (i - w.base) + 1, Len(@))]

\* HasRoom: the mark is synced.  The base may stay below the mark, to spare slow followers
\* a snapshot.  A power cut between mark and base also leaves the base behind, and an idle
\* shard gets no further mark, so the base moves without one.
BaseWrite(i) ==
    /\ mode = "run"
    /\ HasRoom
    /\ i > Newest.base
    /\ i <= BaseLimit
    /\ ~Without("a start resumes compaction") \/ (crashes = 0)
    /\ WriteLog(Compacted(Newest, i))
    /\ UNCHANGED <<cluster, mode, removed, walIsLost, store, position, rows, install, promised,
                   budget>>

\* Segments are deleted when the base that makes them obsolete is synced.
RemovalLimit == IF Without("removal follows the base") THEN Newest.base ELSE Synced.base

RemoveSegments ==
    /\ mode = "run"
    /\ removed < RemovalLimit
    /\ removed' = RemovalLimit
    /\ UNCHANGED <<cluster, mode, wal, walIsLost, store, position, rows, install, promised, budget>>

\* ---------------------------------------------------------------- installs
\* The last batch of a snapshot contains its index, and labels the rows as installed.
\* What the leader has flushed beyond the index would be applied a second time.
SnapshotRows(x) ==
    IF Without("exports wait for the flush") THEN Fold(Min(x + 1, Len(log))) ELSE Fold(x)
Snapshot(x) ==
    [EmptyGeneration EXCEPT
        !.complete = ~Without("a published generation is complete"), !.rows = SnapshotRows(x),
        !.index = x, !.term = log[x].term, !.syncedIndex = x, !.syncedTerm = log[x].term,
        !.installed = ~Without("installed rows are labelled")]

IsUseful(x) ==
    /\ (x > committed) \/ (mode = "rows_lost") \/ Without("installs are above the commit index")
    /\ (x >= Newest.mark) \/ Without("installs are not below the mark")

\* A snapshot replaces a log that does not contain its last entry.  A log that contains
\* the entry stays: the entries after it may be acknowledged.
ResetBy(w, x, t) ==
    IF Holds(w, x, t) /\ ~Without("a log that contains the snapshot stays") THEN w
    ELSE LogFrom(x, t)

InstallFill(x) ==
    /\ Installs
    /\ ~Alone
    /\ IsUp
    /\ install.step = "none"
    /\ frozen = <<>>
    /\ ~storeFailed
    /\ Len(wal) = 1
    /\ x <= Len(log)
    /\ IsUseful(x)
    /\ install' = [step |-> "filled", index |-> x, term |-> log[x].term]
    /\ generations' = [generations EXCEPT ![3 - Named] = Snapshot(x),
           ![Named] = IF Without("old rows outlive the install") THEN NoGeneration ELSE @]
    /\ wal' = IF Without("the reset follows CURRENT")
              THEN Append(wal, ResetBy(Newest, x, log[x].term)) ELSE wal
    /\ UNCHANGED <<cluster, mode, removed, walIsLost, current, position, rows, promised, budget>>

InstallRename ==
    /\ install.step = "filled"
    /\ current' = <<Named, 3 - Named>>
    /\ install' = [install EXCEPT !.step = "renamed"]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, generations, position, rows, promised,
                   budget>>

InstallPublish ==
    /\ install.step = "renamed"
    /\ current' = <<Named>>
    /\ install' = [install EXCEPT !.step = "published"]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, generations, position, rows, promised,
                   budget>>

\* The member continues on the new rows before the reset of the log is synced.  The old
\* generation is deleted here.  The C waits for the reset, which no law needs: a start
\* never opens a generation that CURRENT does not name.
InstallAdopt ==
    /\ (install.step = "published") \/ (Without("CURRENT is synced") /\ (install.step = "renamed"))
    /\ HasRoom
    /\ wal' = IF ResetBy(Newest, install.index, install.term) = Newest THEN wal
              ELSE Append(wal, ResetBy(Newest, install.index, install.term))
    /\ mode' = "run"
    /\ applied' = install.index
    /\ appliedTerm' = install.term
    /\ committed' = Max(committed, install.index)
    /\ buffer' = <<>>
    /\ generations' = [generations EXCEPT ![3 - Named] = NoGeneration]
    /\ install' = NoInstall
    /\ UNCHANGED <<cluster, removed, walIsLost, current, frozen, storeFailed, promised, budget>>

\* Raft refuses the snapshot, or CURRENT cannot be synced: CURRENT names the old
\* generation again, durably, before the new one is deleted.  Meanwhile the member
\* receives and applies entries, and flushes nothing.
InstallRollback ==
    /\ install.step \in {"renamed", "published"}
    /\ current' = <<Named, 3 - Named>>
    /\ install' = [install EXCEPT !.step = "rollback"]
    /\ generations' = [generations EXCEPT ![Named] =
           IF Without("new rows outlive the rollback") THEN NoGeneration ELSE @]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, position, rows, promised, budget>>

InstallDelete ==
    /\ install.step = "rollback"
    /\ current' = <<Named>>
    /\ install' = NoInstall
    /\ generations' = [generations EXCEPT ![3 - Named] = NoGeneration]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, position, rows, promised, budget>>

\* ------------------------------------------------------------ crashes and losses
\* A power cut takes any of the unsynced batches, also from the middle.
LostRows(db, L) == UNION {{db.unsynced[j].rows[m] : m \in 1..Len(db.unsynced[j].rows)} : j \in L}
KeptPositions(db, L) ==
    {<<db.syncedIndex, db.syncedTerm>>} \cup
        {<<db.unsynced[j].index, db.unsynced[j].term>> : j \in ((1..Len(db.unsynced)) \ L)}
Highest(S) == CHOOSE p \in S : \A q \in S : q[1] <= p[1]
Torn(db, L) ==
    Recovered([db EXCEPT !.rows = SelectSeq(@, LAMBDA row : row \notin LostRows(db, L)),
                         !.index = Highest(KeptPositions(db, L))[1],
                         !.term = Highest(KeptPositions(db, L))[2]])
AfterCrash(db) ==
    IF db.unsynced = <<>> THEN {db} ELSE {Torn(db, L) : L \in SUBSET (1..Len(db.unsynced))}

MemoryIsLost ==
    /\ mode' = "down"
    /\ applied' = 0
    /\ appliedTerm' = 0
    /\ committed' = 0
    /\ buffer' = <<>>
    /\ frozen' = <<>>
    /\ storeFailed' = FALSE
    /\ install' = NoInstall

\* Something that only the page cache contains.
IsUnsynced == (Len(wal) > 1) \/ (Len(current) > 1) \/ (generations[Named].unsynced # <<>>)

Crash ==
    /\ IsUp \/ ((mode = "down") /\ IsUnsynced)
    /\ crashes < MaxCrash
    /\ crashes' = crashes + 1
    /\ \E k \in 1..Len(wal) : wal' = <<wal[k]>>
    /\ \E c \in 1..Len(current) : \E db \in AfterCrash(generations[current[c]]) :
           /\ current' = <<current[c]>>
           /\ generations' = [generations EXCEPT ![current[c]] = db]
    /\ MemoryIsLost
    /\ UNCHANGED <<cluster, removed, walIsLost, promised, kills, losses, errors>>

\* The process may end during a flush, whose batch is then written and not synced.
Kill ==
    /\ IsUp
    /\ kills < MaxKill
    /\ kills' = kills + 1
    /\ \/ UNCHANGED generations
       \/ /\ frozen # <<>>
          /\ ~storeFailed
          /\ MayFlush(frozen[1])
          /\ generations' = [generations EXCEPT ![Opened] = WriteUnsynced(@, frozen[1])]
    /\ MemoryIsLost
    /\ UNCHANGED <<cluster, wal, removed, walIsLost, current, promised, crashes, losses, errors>>

LoseRows ==
    /\ mode = "down"
    /\ losses < MaxLoss
    /\ losses' = losses + 1
    /\ generations' = [generations EXCEPT ![Named] = EmptyGeneration]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, current, position, rows, install,
                   promised, crashes, kills, errors>>

LoseWal ==
    /\ mode = "down"
    /\ losses < MaxLoss
    /\ losses' = losses + 1
    /\ wal' = <<EmptyWal>>
    /\ walIsLost' = TRUE
    /\ UNCHANGED <<cluster, mode, removed, store, position, rows, install, promised, crashes, kills,
                   errors>>

\* ------------------------------------------------------------------- restart
\* What a start reads from the page cache may not be durable.  The start syncs it before
\* it relies on it, acknowledges it, or deletes what it replaces.
SyncFoundLog ==
    /\ mode = "down"
    /\ Len(wal) > 1
    /\ wal' = <<Newest>>
    /\ UNCHANGED <<cluster, mode, removed, walIsLost, store, position, rows, install, promised,
                   budget>>

SyncFoundCurrent ==
    /\ mode = "down"
    /\ Len(current) > 1
    /\ current' = <<Named>>
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, generations, position, rows, install,
                   promised, budget>>

SyncFoundRows ==
    /\ mode = "down"
    /\ Db.unsynced # <<>>
    /\ generations' = [generations EXCEPT ![Opened] = Recovered(@)]
    /\ UNCHANGED <<cluster, mode, wal, removed, walIsLost, current, position, rows, install,
                   promised, budget>>

\* L4: a start relies only on what connects.  An install that was cut between CURRENT
\* and the reset of the log leaves a log that ends below the installed rows.
Found ==
    CASE (walIsLost /\ ~Without("a member without its log does not vote")) -> "refused"
      [] ((Db.index < Newest.mark) /\ ~Without("a start compares rows and mark")) -> "rows_lost"
      [] (Holds(Newest, Db.index, Db.term) \/ Without("a start compares rows and mark")) -> "run"
      [] Db.installed -> "cut"
      [] OTHER -> "refused"

StartIndex == IF Without("a start applies from the applied index") THEN Newest.mark ELSE Db.index
StartCommit ==
    IF Without("a start commits nothing") THEN Max(Db.index, Last(Newest)) ELSE StartIndex

Start ==
    /\ mode = "down"
    /\ (Len(wal) = 1) \/ Without("a start syncs the log")
    /\ (Len(current) = 1) \/ Without("a start syncs CURRENT")
    /\ (Db.unsynced = <<>>) \/ Without("a start syncs LevelDB")
    /\ Db.complete
    /\ mode' = IF Found = "cut" THEN "run" ELSE Found
    /\ wal' = IF (Found = "cut") /\ ~Without("a start drops a log with a hole")
              THEN <<LogFrom(Db.index, Db.term)>> ELSE wal
    /\ generations' = [generations EXCEPT ![3 - Named] = NoGeneration]
    /\ applied' = IF Found \in {"run", "cut"} THEN StartIndex ELSE 0
    /\ appliedTerm' = IF Found \in {"run", "cut"} THEN Db.term ELSE 0
    /\ committed' = IF Found \in {"run", "cut"} THEN StartCommit ELSE 0
    /\ term' = IF Alone THEN term + 1 ELSE term
    /\ promised' = IF Without("a start syncs the log")
                   THEN Max(promised, Matched(Newest)) ELSE promised
    /\ UNCHANGED <<log, proposed, removed, walIsLost, current, rows, install, budget>>

\* ------------------------------------------------------------------ behaviours
Next ==
    \/ \E kind \in Kinds : Propose(kind)
    \/ Choose
    \/ NewLeader
    \/ Receive
    \/ SyncWal
    \/ Learn
    \/ \E kind \in Kinds : ProposeAlone(kind)
    \/ CommitAlone
    \/ Apply
    \/ Freeze
    \/ \E k \in 1..2 : Flush(k)
    \/ FlushFails
    \/ Reopen
    \/ \E i \in Indexes : Sweep(i)
    \/ \E i \in Indexes : MarkWrite(i)
    \/ \E i \in Indexes : BaseWrite(i)
    \/ RemoveSegments
    \/ \E x \in Indexes : InstallFill(x)
    \/ InstallRename
    \/ InstallPublish
    \/ InstallAdopt
    \/ InstallRollback
    \/ InstallDelete
    \/ Crash
    \/ Kill
    \/ LoseRows
    \/ LoseWal
    \/ SyncFoundLog
    \/ SyncFoundCurrent
    \/ SyncFoundRows
    \/ Start

Spec == Init /\ [][Next]_vars

\* The steps that a follower takes by itself, as long as one of them is possible.
Progress ==
    \/ Receive
    \/ SyncWal
    \/ Learn
    \/ Apply
    \/ Freeze
    \/ Flush(1)
    \/ \E i \in Indexes : MarkWrite(i)
    \/ \E i \in Indexes : BaseWrite(i)
    \/ RemoveSegments
    \/ Start

FairSpec == Init /\ [][Next]_vars /\ WF_vars(Progress)

\* The whole log is removed in the end, although no entry follows.
IdleLogIsRemoved == <>[](removed = Len(log))

\* ------------------------------------------------------------- invariants
\* What a power cut could leave now.
Wals == {wal[k] : k \in 1..Len(wal)}
Dbs == UNION {AfterCrash(generations[current[c]]) : c \in 1..Len(current)}

\* After a loss the laws hold again when the member runs.
IsWhole == (losses = 0) \/ (mode = "run")

TypeOK ==
    /\ Len(log) <= MaxIndex
    /\ Len(proposed) <= 1
    /\ \A i \in 1..Len(LeaderLog) : (LeaderLog[i].term <= term) /\ (LeaderLog[i].kind \in Kinds)
    /\ mode \in {"run", "rows_lost", "refused", "down"}
    /\ Len(wal) \in 1..2
    /\ \A w \in Wals : (w.base <= Last(w)) /\ (w.mark <= Last(w)) /\ (Last(w) <= MaxIndex)
    /\ removed <= MaxIndex
    /\ walIsLost \in {TRUE, FALSE}
    /\ Len(current) \in 1..2
    /\ \A c \in 1..Len(current) : current[c] \in {1, 2}
    /\ Len(generations) = 2
    /\ appliedTerm <= term
    /\ applied <= MaxIndex
    /\ committed <= MaxIndex
    /\ Len(buffer) <= MaxIndex
    /\ Len(frozen) <= 2
    /\ storeFailed \in {TRUE, FALSE}
    /\ install.step \in {"none", "filled", "renamed", "published", "rollback"}
    /\ install.index <= Len(log)
    /\ promised <= MaxIndex
    /\ (crashes <= MaxCrash) /\ (kills <= MaxKill)
    /\ (losses <= MaxLoss) /\ (errors <= MaxError)

\* A durable mark implies a durable applied index that is not below it.
MarkImpliesApplied == IsWhole => (\A w \in Wals : \A db \in Dbs : db.index >= w.mark)

\* Compacted entries are below the mark, and removed entries are compacted.
CompactedIsCovered ==
    \A w \in Wals : walIsLost \/ ((w.base <= w.mark) /\ (removed <= w.base))

MarkNeverBack ==
    \A k \in 1..(Len(wal) - 1) :
        (wal[k].mark <= wal[k + 1].mark) /\ (wal[k].base <= wal[k + 1].base)

\* LevelDB contains the fold of the committed log up to its applied index, without a hole.
AppliedIndexIsHonest ==
    \A db \in Dbs :
        IF db.index > Len(log) THEN FALSE
        ELSE \A i \in 1..db.index :
                 IsNeeded(i, db.index) =>
                     (\E k \in 1..Len(db.rows) : db.rows[k] = <<i, log[i].term>>)

NeverApplyTwice ==
    \A db \in Dbs : \A k \in 2..Len(db.rows) : db.rows[k - 1][1] < db.rows[k][1]

\* LevelDB never contains more than the synced log, except for installed rows.
NeverAheadOfWal ==
    IsWhole => (\A w \in Wals : \A db \in Dbs : db.installed \/ Holds(w, db.index, db.term))

VisibleIsComplete == \A c \in 1..Len(current) : generations[current[c]].complete

\* Every power cut leaves what is acknowledged, in the log or in installed rows.
Keeps(w, i) ==
    \/ i <= w.base
    \/ IF i > Last(w) THEN FALSE ELSE w.entries[i - w.base] = log[i]
NoLostCommittedEntry ==
    IsWhole => (\A w \in Wals : \A i \in 1..Min(promised, Len(log)) :
        Keeps(w, i) \/ (\A db \in Dbs : db.installed /\ (db.index >= i)))

\* The rows that the member serves are the fold of the committed log.
FrozenRows ==
    IF frozen = <<>> THEN <<>>
    ELSE IF frozen[1].index = Db.index THEN <<>> ELSE frozen[1].rows
ServedRows == SelectSeq((Db.rows \o FrozenRows) \o buffer, LAMBDA row : ~IsSwept(row[1], applied))
StateIsFold ==
    ((mode = "run") /\ ~storeFailed /\ (Len(frozen) < 2)) =>
        (IF applied > Len(log) THEN FALSE ELSE ServedRows = Fold(applied))

LogHoldsApplied == (mode = "run") => Holds(Newest, applied, appliedTerm)

\* A member that votes and acknowledges has everything that it acknowledged before.
VoterKeptPromises == IsUp => (\A i \in 1..Min(promised, Len(log)) : Keeps(Newest, i))

\* Power cuts alone never make a member refuse to start, or need a snapshot.
CrashesAreNoLoss == (losses = 0) => (mode \in {"run", "down"})
===============================================================================
