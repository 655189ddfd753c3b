------------------------------- MODULE Archive -------------------------------
(***************************************************************************)
(* This model describes how one shard of one node writes its archive       *)
(* (src/ops/archive/README.md), and when it may compact its log: law L3 of *)
(* src/ARCHITECTURE.md.  A power cut can come between any two steps.       *)
(*                                                                         *)
(* An entry is the number of power cuts before it was written.  Entries    *)
(* are applied before the write-ahead log has synced them, as with         *)
(* `appendfsync everysec'.  So a power cut can give an index to another    *)
(* entry.  Flush, flushed index and log start are one step here;           *)
(* SnapshotOrdering describes their order.                                 *)
(*                                                                         *)
(* files[i] is the file whose first entry has the index i.  A reader looks *)
(* for a compacted entry only in the last file that begins at or before    *)
(* this entry.                                                             *)
(***************************************************************************)
EXTENDS Naturals, Sequences

CONSTANTS
    MaxIndex,  \* largest length of the log
    MaxCrash,  \* largest number of power cuts
    MaxError,  \* how often a job fails
    Gap        \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "compaction waits for the archive",
    "files are synced",
    "names are synced",
    "a new file replaces later files",
    "the archive waits for the log"}

Without(rule) == Gap = rule

VARIABLES
    log,        \* the applied entries
    logSynced,  \* the write-ahead log is durable up to this index
    base,       \* the log start
    files,      \* [exists, isNamed, entries, synced] for each first index
    deleted,    \* the files that a power cut can bring back
    current,    \* the first index of the file that is appended to; 0: none (volatile)
    archived,   \* synced_index of the archive (volatile)
    job,        \* "none", "written", "synced" or "named"
    gaveUp,     \* the log was compacted without the archive, because its disk failed
    crashes, errors

vars == <<log, logSynced, base, files, deleted, current, archived, job, gaveUp, crashes, errors>>
wal == <<log, logSynced>>
budget == <<crashes, errors>>

Indexes == 1..MaxIndex
NoFile == [exists |-> FALSE, isNamed |-> FALSE, entries |-> <<>>, synced |-> 0]
NoFiles == [i \in Indexes |-> NoFile]

Init ==
    /\ log = <<>>
    /\ logSynced = 0
    /\ base = 0
    /\ files = NoFiles
    /\ deleted = NoFiles
    /\ current = 0
    /\ archived = 0
    /\ job = "none"
    /\ gaveUp = FALSE
    /\ crashes = 0
    /\ errors = 0

\* -------------------------------------------------------------------- the log
Apply ==
    /\ Len(log) < MaxIndex
    /\ log' = Append(log, crashes)
    /\ UNCHANGED <<logSynced, base, files, deleted, current, archived, job, gaveUp, budget>>

SyncLog ==
    /\ logSynced < Len(log)
    /\ logSynced' = Len(log)
    /\ UNCHANGED <<log, base, files, deleted, current, archived, job, gaveUp, budget>>

Compact ==
    /\ base < logSynced
    /\ (base < archived) \/ Without("compaction waits for the archive")
    /\ base' = base + 1
    /\ UNCHANGED <<wal, files, deleted, current, archived, job, gaveUp, budget>>

\* After errors, the log does not wait any longer.
GiveUp ==
    /\ errors > 0
    /\ base < logSynced
    /\ base' = logSynced
    /\ gaveUp' = TRUE
    /\ UNCHANGED <<wal, files, deleted, current, archived, job, budget>>

\* -------------------------------------------------------------------- the job
SkipGap ==
    /\ job = "none"
    /\ archived < base
    /\ archived' = base
    /\ current' = 0
    /\ UNCHANGED <<wal, base, files, deleted, job, gaveUp, budget>>

MayWrite ==
    /\ job = "none"
    /\ archived >= base
    /\ archived < (IF Without("the archive waits for the log") THEN Len(log) ELSE logSynced)

IsReplaced(i) ==
    (i = archived + 1) \/ ((i > archived) /\ ~Without("a new file replaces later files"))

\* A new file may also begin because the last one is large or old.
BeginFile ==
    /\ MayWrite
    /\ files' = [i \in Indexes |->
           IF i = archived + 1
           THEN [exists |-> TRUE, isNamed |-> FALSE, entries |-> <<log[i]>>, synced |-> 0]
           ELSE IF IsReplaced(i) THEN NoFile ELSE files[i]]
    /\ deleted' = [i \in Indexes |->
           IF IsReplaced(i) /\ files[i].isNamed THEN files[i] ELSE deleted[i]]
    /\ current' = archived + 1
    /\ job' = "written"
    /\ UNCHANGED <<wal, base, archived, gaveUp, budget>>

AppendToFile ==
    /\ MayWrite
    /\ current # 0
    /\ files' = [files EXCEPT ![current].entries = Append(@, log[archived + 1])]
    /\ job' = "written"
    /\ UNCHANGED <<wal, base, deleted, current, archived, gaveUp, budget>>

SyncFile ==
    /\ job = "written"
    /\ files' = IF Without("files are synced") THEN files
                ELSE [files EXCEPT ![current].synced = Len(files[current].entries)]
    /\ job' = "synced"
    /\ UNCHANGED <<wal, base, deleted, current, archived, gaveUp, budget>>

SkipsDirectory == files[current].isNamed \/ Without("names are synced")

SyncDirectory ==
    /\ job = "synced"
    /\ files' = IF SkipsDirectory THEN files
                ELSE [i \in Indexes |-> [files[i] EXCEPT !.isNamed = files[i].exists]]
    /\ deleted' = IF SkipsDirectory THEN deleted ELSE NoFiles
    /\ job' = "named"
    /\ UNCHANGED <<wal, base, current, archived, gaveUp, budget>>

EndJob ==
    /\ job = "named"
    /\ archived' = archived + 1
    /\ job' = "none"
    /\ UNCHANGED <<wal, base, files, deleted, current, gaveUp, budget>>

FailJob ==
    /\ job \in {"written", "synced"}
    /\ errors < MaxError
    /\ errors' = errors + 1
    /\ job' = "none"
    /\ current' = 0
    /\ UNCHANGED <<wal, base, files, deleted, archived, gaveUp, crashes>>

\* ----------------------------------------------------------------- power cuts
Survivor(file, keepsBytes) ==
    IF ~file.exists THEN NoFile
    ELSE IF keepsBytes THEN [file EXCEPT !.isNamed = TRUE, !.synced = Len(file.entries)]
    ELSE [file EXCEPT !.isNamed = TRUE, !.entries = SubSeq(@, 1, file.synced)]

\* The start reads no file.  The archive continues at the log start, in a new file.
Crash(keepsNames, keepsBytes) ==
    /\ crashes < MaxCrash
    /\ crashes' = crashes + 1
    /\ log' = SubSeq(log, 1, logSynced)
    /\ files' = [i \in Indexes |->
           Survivor(IF keepsNames \/ files[i].isNamed THEN files[i] ELSE deleted[i], keepsBytes)]
    /\ deleted' = NoFiles
    /\ current' = 0
    /\ archived' = base
    /\ job' = "none"
    /\ UNCHANGED <<logSynced, base, gaveUp, errors>>

Next ==
    \/ Apply
    \/ SyncLog
    \/ Compact
    \/ GiveUp
    \/ SkipGap
    \/ BeginFile
    \/ AppendToFile
    \/ SyncFile
    \/ SyncDirectory
    \/ EndJob
    \/ FailJob
    \/ \E keepsNames \in {TRUE, FALSE} : \E keepsBytes \in {TRUE, FALSE} :
           Crash(keepsNames, keepsBytes)

Spec == Init /\ [][Next]_vars

\* ----------------------------------------------------------------- invariants
TypeOK ==
    /\ (base <= logSynced) /\ (logSynced <= Len(log)) /\ (Len(log) <= MaxIndex)
    /\ \A i \in Indexes : files[i].synced <= Len(files[i].entries)
    /\ \A i \in Indexes : deleted[i].exists = deleted[i].isNamed
    /\ (current <= MaxIndex) /\ (archived <= MaxIndex)
    /\ job \in {"none", "written", "synced", "named"}
    /\ gaveUp \in {TRUE, FALSE}
    /\ (crashes <= MaxCrash) /\ (errors <= MaxError)

\* A reader finds entry i in the file that begins at the index `first'.
Finds(i, first) ==
    /\ files[first].exists
    /\ \A later \in (first + 1)..i : ~files[later].exists
    /\ (i - first) < Len(files[first].entries)

CompactedIsArchived == gaveUp \/ (\A i \in 1..base : \E first \in 1..i : Finds(i, first))

\* Even around a gap, a reader gets no entry that the log has replaced.
ReadersGetTheLog ==
    \A i \in 1..base : \A first \in 1..i :
        IF Finds(i, first) THEN files[first].entries[(i - first) + 1] = log[i] ELSE TRUE
===============================================================================
