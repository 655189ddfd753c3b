------------------------------ MODULE ValueFiles ------------------------------
(***************************************************************************)
(* This model describes how a generation keeps large values in blob files  *)
(* while LevelDB contains pointers to them: law L2 of src/ARCHITECTURE.md, *)
(* and src/fsm/blob/kv_values.h.  A power cut can follow any step.         *)
(*                                                                         *)
(* One key is enough.  Each flush writes the next version of its value.    *)
(* The versions are numbered from 1.  A file is modelled as two sets of    *)
(* versions: those that readers see, and those that survive a power cut.   *)
(*                                                                         *)
(* A batch goes to LevelDB in one synced write, which SnapshotOrdering     *)
(* describes.  So the pointer has only one state here.                     *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS
    MaxVersion,  \* number of flushes
    MaxFile,     \* largest number of a file
    MaxCrash,    \* largest number of power cuts
    Gap          \* the rule that this configuration leaves out; "none": the design

ASSUME Gap \in {
    "none",
    "pointers follow their values",
    "moves exclude flushes",
    "files outlive their pointers",
    "files outlive their readers"}

Without(rule) == Gap = rule

VARIABLES
    newest,   \* the version that the last flush has written
    pointer,  \* the row in LevelDB [file, version]; version 0: no row
    visible,  \* for each file: the versions that readers see
    synced,   \* for each file: the versions that survive a power cut
    last,     \* the newest file
    retired,  \* files that LevelDB does not know any more
    deleted,  \* files that do not exist any more
    flush,    \* a flush in progress [step, file, version]
    move,     \* a job that moves the value of an older file [step, file, version]
    reader,   \* the pointer that a reader has found
    crashes   \* number of power cuts

vars == <<newest, pointer, visible, synced, last, retired, deleted, flush, move, reader, crashes>>

Files == 1..MaxFile
Nothing == [file |-> 0, version |-> 0]
Idle == [step |-> "idle", file |-> 0, version |-> 0]

Init ==
    /\ newest = 0
    /\ pointer = Nothing
    /\ visible = [f \in Files |-> {}]
    /\ synced = [f \in Files |-> {}]
    /\ last = 1
    /\ retired = {}
    /\ deleted = {}
    /\ flush = Idle
    /\ move = Idle
    /\ reader = Nothing
    /\ crashes = 0

\* ------------------------------------------------------------------- flushes
\* A batch writes to the newest file, or begins the next one.
BeginFlush(file) ==
    /\ flush = Idle
    /\ (move = Idle) \/ Without("moves exclude flushes")
    /\ newest < MaxVersion
    /\ (file = last) \/ (file = last + 1)
    /\ last' = file
    /\ visible' = [visible EXCEPT ![file] = @ \cup {newest + 1}]
    /\ flush' = [step |-> "written", file |-> file, version |-> newest + 1]
    /\ UNCHANGED <<newest, pointer, synced, retired, deleted, move, reader, crashes>>

SyncFlush ==
    /\ flush.step = "written"
    /\ synced' = [synced EXCEPT ![flush.file] = visible[flush.file]]
    /\ flush' = [flush EXCEPT !.step = "synced"]
    /\ UNCHANGED <<newest, pointer, visible, last, retired, deleted, move, reader, crashes>>

EndFlush ==
    /\ \/ flush.step = "synced"
       \/ (flush.step = "written") /\ Without("pointers follow their values")
    /\ pointer' = [file |-> flush.file, version |-> flush.version]
    /\ newest' = flush.version
    /\ flush' = Idle
    /\ UNCHANGED <<visible, synced, last, retired, deleted, move, reader, crashes>>

\* --------------------------------------------------------- freeing disk space
\* The job looks up the pointer, and copies the value to the newest file.
BeginMove ==
    /\ move = Idle
    /\ flush = Idle
    /\ pointer.version > 0
    /\ pointer.file < last
    /\ visible' = [visible EXCEPT ![last] = @ \cup {pointer.version}]
    /\ synced' = [synced EXCEPT ![last] = @ \cup {pointer.version}]
    /\ move' = [step |-> "synced", file |-> pointer.file, version |-> pointer.version]
    /\ retired' = IF Without("files outlive their pointers")
                  THEN retired \cup {pointer.file} ELSE retired
    /\ UNCHANGED <<newest, pointer, last, deleted, flush, reader, crashes>>

EndMove ==
    /\ move.step = "synced"
    /\ pointer' = [file |-> last, version |-> move.version]
    /\ retired' = retired \cup {move.file}
    /\ move' = Idle
    /\ UNCHANGED <<newest, visible, synced, last, deleted, flush, reader, crashes>>

\* A file without living values needs no move.
Retire(file) ==
    /\ (flush = Idle) /\ (move = Idle)
    /\ file < last
    /\ file # pointer.file
    /\ file \notin retired
    /\ retired' = retired \cup {file}
    /\ UNCHANGED <<newest, pointer, visible, synced, last, deleted, flush, move, reader, crashes>>

Delete(file) ==
    /\ file \in retired
    /\ file \notin deleted
    /\ (file # reader.file) \/ Without("files outlive their readers")
    /\ deleted' = deleted \cup {file}
    /\ UNCHANGED <<newest, pointer, visible, synced, last, retired, flush, move, reader, crashes>>

\* ------------------------------------------------------- readers and power cuts
BeginRead ==
    /\ reader = Nothing
    /\ pointer.version > 0
    /\ reader' = pointer
    /\ UNCHANGED <<newest, pointer, visible, synced, last, retired, deleted, flush, move, crashes>>

EndRead ==
    /\ reader # Nothing
    /\ reader' = Nothing
    /\ UNCHANGED <<newest, pointer, visible, synced, last, retired, deleted, flush, move, crashes>>

Crash ==
    /\ crashes < MaxCrash
    /\ crashes' = crashes + 1
    /\ visible' = synced
    /\ flush' = Idle
    /\ move' = Idle
    /\ reader' = Nothing
    /\ UNCHANGED <<newest, pointer, synced, last, retired, deleted>>

Next ==
    \/ \E file \in Files : BeginFlush(file)
    \/ SyncFlush
    \/ EndFlush
    \/ BeginMove
    \/ EndMove
    \/ \E file \in Files : Retire(file)
    \/ \E file \in Files : Delete(file)
    \/ BeginRead
    \/ EndRead
    \/ Crash

\* ---------------------------------------------------------------- invariants
TypeOK ==
    /\ newest \in 0..MaxVersion
    /\ last \in Files
    /\ deleted \subseteq retired
    /\ crashes <= MaxCrash

\* A power cut leaves the value of each pointer.
PointersAreDurable ==
    (pointer.version > 0) =>
        ((pointer.version \in synced[pointer.file]) /\ (pointer.file \notin deleted))

\* Moving values never brings back an old one.
NewestVersionStays == pointer.version = newest

ReadersFindValues ==
    (reader.version > 0) =>
        ((reader.version \in visible[reader.file]) /\ (reader.file \notin deleted))
===============================================================================
