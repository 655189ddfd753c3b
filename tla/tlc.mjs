// Runs TLC on one configuration and reads its output. See "Which tool ran" in tla/README.md.
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

const OUTPUT_MAX = 1 << 30;

// What TLC 1.7 and 1.8 print. "distinct states found" also appears in Progress lines, and only the
// last line of a run begins with the number of generated states.
const FINAL_COUNT = /^\d+ states generated, (\d+) distinct states found, 0 states left on queue/m;
const BROKEN_INVARIANT = /^Error: Invariant (\w+) is violated/m;
const BROKEN_PROPERTY =
  /^Error: (?:Temporal properties were|Temporal property \w+ was|Property \w+ is) violated/m;
const NO_ERROR = /^Model checking completed\. No error has been found/m;

function statesIn(text) {
  return (text.match(/^State \d+:/gm) ?? []).length;
}

// {result, count}: as in models.txt. property: the only temporal property of the configuration.
export function readTlcOutput(text, property) {
  const invariant = BROKEN_INVARIANT.exec(text);
  if (invariant) return { result: `violates:${invariant[1]}`, count: statesIn(text) };
  if (BROKEN_PROPERTY.test(text) && property !== undefined)
    return { result: `violates:${property}`, count: statesIn(text) };
  const states = FINAL_COUNT.exec(text);
  if (states && NO_ERROR.test(text)) return { result: 'ok', count: Number(states[1]) };
  return { result: 'error', count: 0 };
}

// TLC writes beside the module that it checks, so it gets a copy.
export function runTlc(jar, { module, tla, file }, property) {
  const scratch = fs.mkdtempSync(path.join(os.tmpdir(), 'quoin-tlc-'));
  fs.copyFileSync(tla, path.join(scratch, `${module}.tla`));
  fs.copyFileSync(file, path.join(scratch, `${module}.cfg`));
  const child = spawnSync('java', ['-XX:+UseParallelGC', '-cp', path.resolve(jar), 'tlc2.TLC',
    '-workers', '1', '-metadir', path.join(scratch, 'states'), '-config', `${module}.cfg`, module],
  { cwd: scratch, encoding: 'utf8', maxBuffer: OUTPUT_MAX });
  fs.rmSync(scratch, { recursive: true });
  const text = `${child.stdout ?? ''}${child.stderr ?? ''}${child.error ?? ''}`;
  return { ...readTlcOutput(text, property), text };
}
