// Checks whether the model allows what the C code did. See tla/README.md, "Traces".
//
//     trace.mjs MODEL PROGRAM [FIRST:COUNT]
//
// PROGRAM prints the events of a run as lines of JSON. A translator for each model converts them to
// steps of the model, in one or more parts:
//
//   MODEL                     name of the module
//   runsOf(first, count)      the runs for these seeds: {args, bug, action, others}; args are those of PROGRAM.
//                             The model must refuse a run with a planted bug, and allow it without;
//                             if it does not refuse, the runs with the arguments in `others` are tried.
//                             They are also tried if the run lacks `action`, which is a rare one
//   translate(events, args)   {parts, complaint}; trace_module.mjs describes a part. complaint: why
//                             the events are no behaviour, or say too little; null: nothing
//   SEEDS                     the default of FIRST:COUNT
//   EVERY                     actions that the runs with these seeds must contain together
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { findWithChecker } from './checker.mjs';
import * as forwarding from './trace_forwarding.mjs';
import { judgePart, writePart } from './trace_module.mjs';
import * as ordering from './trace_ordering.mjs';
import * as transactions from './trace_transactions.mjs';

const TRANSLATORS = [ordering, forwarding, transactions];
const OUTPUT_MAX = 1 << 28;
const BUG_BATCH = 2; // Most planted bugs show in the first parts.

class Tracer {
  constructor(translator, program) {
    Object.assign(this, { translator, program, actions: new Set(), allowed: new Set(), number: 0 });
    this.dir = fs.mkdtempSync(path.join(os.tmpdir(), 'quoin-trace-'));
  }

  say(isOk, name, why) {
    console.log(`${isOk ? 'ok' : 'not ok'} ${++this.number} - ${this.translator.MODEL} ${name}`);
    if (isOk) return;
    process.exitCode = 1;
    for (const line of String(why).trimEnd().split('\n')) console.log(`#   ${line}`);
  }

  eventsOf(args) {
    const child = spawnSync(this.program, args, { encoding: 'utf8', maxBuffer: OUTPUT_MAX });
    if (child.error) throw child.error;
    const lines = child.stdout.split('\n');
    const events = lines.filter((line) => line.startsWith('{') && line.endsWith('}')).map(JSON.parse);
    const failure = child.status === 0 ? null : `${this.program} fails: ${lines.at(-2)} ${child.stderr}`;
    return { events, failure };
  }

  // Why the model refuses the first part that it does not allow; null: it allows all. A process checks
  // `batch` parts: more of them save starts, and fewer save the parts after a refusal.
  judge(name, parts, batch) {
    const written = parts.map((part, i) =>
      writePart(this.dir, this.translator.MODEL, `${name}_${i + 1}`, part));
    for (let first = 0; first < parts.length; first += batch) {
      for (const [i, found] of findWithChecker(written.slice(first, first + batch)).entries()) {
        const why = judgePart(parts[first + i], found);
        if (why !== null) return `part ${first + i + 1} of ${parts.length}: ${why}`;
      }
    }
    return null;
  }

  run(args, batch = Infinity) {
    const { events, failure } = this.eventsOf(args);
    const { parts, complaint } = this.translator.translate(events, args);
    const name = args.join('_');
    const problem = this.allowed.has(name) ? null : this.judge(name, parts, batch);
    if (problem === null) this.allowed.add(name);
    return { events, parts, problem, complaint, failure };
  }

  contains(args, action) {
    const { parts } = this.translator.translate(this.eventsOf(args).events, args);
    return parts.some(({ steps }) => steps.some((step) => step.action === action));
  }

  checkRare({ args, action, others }) {
    const found = [args, ...others].find((each) => this.contains(each, action));
    if (found) this.checkGood({ args: found });
    else this.say(false, `allows ${action}`, 'no run contains this action');
  }

  checkGood({ args }) {
    const { events, parts, problem, complaint, failure } = this.run(args);
    const steps = parts.flatMap((part) => part.steps);
    for (const { action } of steps) this.actions.add(action);
    const why = problem ?? complaint ?? failure;
    this.say(why === null, `allows ${args.join(' ')}: ${events.length} events, ${steps.length} steps`,
      why);
  }

  // A refusal shows the bug only if the model allows the same run without it.
  checkBug({ args, bug, others = [] }) {
    for (const each of [args, ...others]) {
      const { problem } = this.run(each, BUG_BATCH);
      if (problem === null) continue;
      if (each !== args) console.log(`# to save the search, store ${each.join(' ')} in BUGS`);
      const { problem: without } = this.run(each.filter((arg) => arg !== bug));
      this.say(without === null, `refuses ${each.join(' ')}: ${problem}`, `and without the bug: ${without}`);
      return;
    }
    this.say(false, `refuses ${args.join(' ')}`, 'the model allows all runs with this bug');
  }

  check(seeds) {
    const { runsOf, SEEDS, EVERY } = this.translator;
    const runs = runsOf(...(seeds ?? SEEDS).split(':').map(Number));
    console.log(`1..${runs.length + (seeds ? 0 : 1)}`);
    for (const run of runs) {
      if (run.bug) this.checkBug(run);
      else if (run.action) this.checkRare(run);
      else this.checkGood(run);
    }
    const missing = EVERY.filter((action) => !this.actions.has(action));
    if (!seeds) this.say(missing.length === 0, 'has no action that the runs lack', missing.join(' '));
  }

  close() {
    if (process.env.QUOIN_TRACE_KEEP) console.log(`# ${this.dir}`);
    else fs.rmSync(this.dir, { recursive: true });
  }
}

function main(model, program, seeds) {
  const translator = TRANSLATORS.find(({ MODEL }) => MODEL === model);
  if (!translator || !program) {
    console.error(`usage: tla/trace ${TRANSLATORS.map(({ MODEL }) => MODEL).join('|')} PROGRAM [FIRST:COUNT]`);
    process.exitCode = 2;
    return;
  }
  const tracer = new Tracer(translator, program);
  tracer.check(seeds);
  tracer.close();
}

main(...process.argv.slice(2));
