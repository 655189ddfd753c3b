#!/usr/bin/env node
// Tests of tlc.mjs without TLC: its output as text, and a program named java that takes its place.
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { readTlcOutput, runTlc } from './tlc.mjs';

const PROGRESS = 'Progress(9) at 2026-01-01 10:00:03: 1,204 states generated (1,204 s/min), '
  + '332 distinct states found (332 ds/min), 97 states left on queue.';
const LONG_RUN = `Computing initial states...
Finished computing initial states: 1 distinct state generated at 2026-01-01 10:00:00.
${PROGRESS}
Model checking completed. No error has been found.
  Estimates of the probability that TLC did not check all reachable states
15020 states generated, 5571 distinct states found, 0 states left on queue.
The depth of the complete state graph search is 24.
`;
const VIOLATION = `Error: Invariant MarkImpliesApplied is violated.
Error: The behavior up to this point is:
State 1: <Initial predicate>
/\\ wal = <<>>

State 2: <Propose("rows") line 160, col 5 to line 165, col 63 of module SnapshotOrdering>
/\\ wal = <<>>

214 states generated, 120 distinct states found, 31 states left on queue.
`;
const STUCK = `Error: Temporal properties were violated.

Error: The following behavior constitutes a counter-example:

State 1: <Initial predicate>
State 2: Stuttering
Finished checking temporal properties in 00s at 2026-01-01 10:00:03
420 states generated, 99 distinct states found, 0 states left on queue.
`;
const INTERRUPTED = LONG_RUN.replace(/^Model.*$/m, '').replace(' 0 states left', ' 97 states left');

// Answers as TLC does, if it finds the module and the configuration in its folder.
const FAKE_JAVA = `#!/bin/sh
case "$*" in *-noGenerateSpecTE*) echo "Error: unrecognized option"; exit 1 ;; esac
[ -f M.tla ] && [ -f M.cfg ] && touch M_TTrace.tla && cat "$FAKE_OUTPUT"
`;

function outcome({ result, count }) {
  return `${result} ${count}`;
}

function runWithFakeJava() {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'quoin-tlc-test-'));
  const file = (name, text, mode) => {
    fs.writeFileSync(path.join(dir, name), text, { mode });
    return path.join(dir, name);
  };
  file('java', FAKE_JAVA, 0o755);
  process.env.PATH = `${dir}:${process.env.PATH}`;
  process.env.FAKE_OUTPUT = file('output', LONG_RUN);
  const row = { module: 'M', tla: file('M.tla', ''), file: file('M_small.cfg', '') };
  const found = outcome(runTlc('tla2tools.jar', row));
  const isClean = !fs.existsSync(path.join(dir, 'M_TTrace.tla'));
  fs.rmSync(dir, { recursive: true });
  return `${found}, ${isClean ? 'clean' : 'files left beside the module'}`;
}

const TESTS = [
  ['the count is that of the last line, not of a Progress line',
    () => outcome(readTlcOutput(LONG_RUN)), 'ok 5571'],
  ['a broken invariant is named, and the states of its trace are counted',
    () => outcome(readTlcOutput(VIOLATION)), 'violates:MarkImpliesApplied 2'],
  ['a broken temporal property is that of the configuration',
    () => outcome(readTlcOutput(STUCK, 'Ends')), 'violates:Ends 2'],
  ['newer versions name the broken temporal property',
    () => outcome(readTlcOutput(STUCK.replace('properties were', 'property Ends was'), 'Ends')),
    'violates:Ends 2'],
  ['a run that did not finish is an error', () => outcome(readTlcOutput(INTERRUPTED)), 'error 0'],
  ['no output is an error', () => outcome(readTlcOutput('')), 'error 0'],
  ['TLC runs on copies, with options that its stable release has', runWithFakeJava,
    'ok 5571, clean'],
];

console.log(`1..${TESTS.length}`);
for (const [at, [name, run, expected]] of TESTS.entries()) {
  const found = run();
  console.log(`${found === expected ? 'ok' : 'not ok'} ${at + 1} - ${name}`);
  if (found === expected) continue;
  console.log(`#   expected ${expected}, found ${found}`);
  process.exitCode = 1;
}
