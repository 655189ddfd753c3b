// Converts the events of build/faults/txn_trace to behaviours of the model Transactions.
// See tla/README.md, "Traces".
//
// A part of the trace is one attempt of a transaction, with the elections in its shards. Its first
// shard has the number 1. Most attempts have the same steps, which are checked only once.
import { tla } from './trace_module.mjs';

export const MODEL = 'Transactions';

export const SEEDS = '1:3';

const PARTS = 25; // of a run

// [planted bug, a seed in which it has an effect]. If the simulator draws other faults from this
// seed one day, the next seeds are tried.
const BUGS = [['txn_decision_before_votes', 1], ['txn_vote_before_commit', 1]];
const TRIES = 40;

export function runsOf(first, count) {
  return [...Array.from({ length: count }, (_, i) => ({ args: [first + i] })),
    ...BUGS.map(([bug, seed]) => ({
      bug, args: [seed, bug], others: Array.from({ length: TRIES }, (_, i) => [seed + 1 + i, bug]),
    }))];
}

// From src/exec/txn/message.h.
const STEP = 1, RESULT = 2, PREPARE = 3, VOTE = 4, OUTCOME = 5;
const OK = 0;
const HAS_CHANGES = 1 << 3, COMMIT = 1 << 4, ENDS_WAIT = 1 << 8;

// Returns the events of each attempt. Marks the first entry of each term, and gives each event the
// newest term of each shard.
function attemptsOf(events) {
  const attempts = new Map();
  let terms = [];
  for (const [at, event] of events.entries()) {
    event.line = `at event ${at + 1}: ${JSON.stringify(event)}`;
    event.isElection = event.e === 'entry' && event.t > (terms[event.s] ?? 0);
    if (event.isElection) terms = Object.assign([...terms], { [event.s]: event.t });
    Object.assign(event, { at, terms });
    if (event.x === undefined) continue;
    if (!attempts.has(event.x)) attempts.set(event.x, []);
    attempts.get(event.x).push(event);
  }
  return attempts;
}

class Attempt {
  constructor(id, own) {
    [this.first, this.term] = id.split('.').map(Number);
    const good = (kind) => own.filter((e) => e.kind === kind && e.status === OK);
    this.shards = [...new Set([this.first, ...good(STEP).map(({ s }) => s)])];
    this.writers = new Set([...good(RESULT).filter(({ flags }) => flags & HAS_CHANGES),
      ...own.filter(({ e }) => e === 'decide')].map(({ s }) => s));
    this.readers = good(VOTE).filter(({ s, i }) => i === 0 && s !== this.first);
    Object.assign(this, { id, own, steps: [], locked: new Set(), prepared: new Set() });
    this.isExecuted = this.isEnded = this.isAborted = this.isLeftOut = false;
    this.decision = null; // the index of the entry, until it is committed or lost
  }

  take(action, event, outcome = '') {
    this.steps.push({ action, why: event.line, s: this.shards.indexOf(event.s) + 1, outcome });
  }

  isDeposed(event) { return event.terms[this.first] > this.term; }

  // A deposed leader locks nothing for the others.
  lock(event) {
    if (this.locked.has(event.s) || this.isEnded) return;
    this.locked.add(event.s);
    this.take('Lock', event);
    if (event.t < event.terms[event.s]) this.take('Drop', event);
  }

  // A reader's vote confirms that its node has led the shard when PREPARE was sent.
  execute(event) {
    if (this.isExecuted) return;
    this.isExecuted = true;
    this.isLeftOut = this.isDeposed(event);
    this.take('Execute', event);
    for (const vote of this.readers) this.take('VoteAsReader', vote);
  }

  report(event) {
    const outcome = event.flags & COMMIT ? 'commit' : 'abort';
    if (outcome === 'abort' && !this.isEnded) this.take('Abort', event);
    this.isEnded = true;
    this.isAborted ||= outcome === 'abort';
    if (this.prepared.has(event.s) && this.steps.at(-1).outcome !== outcome)
      this.take('Report', event, outcome);
  }

  message(event) {
    if (event.status !== OK) return;
    if (event.kind === RESULT) this.lock(event);
    else if (event.kind === PREPARE) this.execute(event);
    else if (event.kind === VOTE && event.i > 0 && !this.isEnded) this.take('VoteAsWriter', event);
    else if (event.kind === OUTCOME && !(event.flags & ENDS_WAIT)) this.report(event);
  }

  decide(event) {
    this.execute(event);
    if (this.isDeposed(event)) return;
    this.take('Decide', event);
    this.isEnded = true;
    this.decision = event.i;
  }

  // Only committed entries are recorded, so each is proposed just before its commit.
  row(event) {
    if (event.row === 'prepare') {
      this.prepared.add(event.s);
      this.take('Prepare', event);
    } else if (event.row === 'forget') {
      this.take('Forget', event);
    } else {
      // The abort may have been sent before the P row was committed.
      if (event.row === 'abort' && this.isAborted) this.take('Report', event, 'abort');
      this.prepared.delete(event.s);
      this.take('Finish', event, event.row);
    }
    this.take('Commit', event);
  }

  entry(event) {
    const isFirst = event.s === this.first;
    if (event.isElection) {
      this.take('Elect', event);
      this.take('BecomeReady', event);
      this.isEnded ||= isFirst;
    } else if (isFirst && event.i === this.decision) {
      this.take('Commit', event);
    } else {
      return;
    }
    if (isFirst) this.decision = null;
  }

  translate(events) {
    this.isLeftOut = this.isDeposed(this.own[0]);
    this.take('Begin', { ...this.own[0], s: this.first });
    for (const event of events.slice(this.own[0].at, this.own.at(-1).at + 1)) {
      if (this.isLeftOut) return;
      if (event.e === 'entry' && this.shards.includes(event.s)) this.entry(event);
      else if (event.x !== this.id) continue;
      else if (event.e === 'send') this.message(event);
      else if (event.e === 'decide') this.decide(event);
      else this.row(event);
    }
  }
}

// Attempts with P rows say more, above all if they have met an election or an abort.
function worthOf({ steps }) {
  const count = (name) => steps.filter(({ action }) => action === name).length;
  return (1 + Math.min(count('Prepare'), 1) * 3) * (1 + count('Elect') * 2 + count('Abort'))
    + count('Decide') + count('VoteAsReader');
}

export function translate(events) {
  const distinct = new Map();
  for (const [id, own] of attemptsOf(events)) {
    const attempt = new Attempt(id, own);
    attempt.translate(events);
    if (!attempt.isLeftOut) distinct.set(attempt.steps.map(recordOf).join(), attempt);
  }
  const chosen = [...distinct.values()].sort((a, b) => worthOf(b) - worthOf(a)).slice(0, PARTS);
  // The faults of a rare seed permit no transaction. EVERY shows that the default seeds have some.
  return { parts: chosen.map(moduleOf), complaint: null };
}

// ---- the module of a part

const recordOf = ({ why, ...step }) => tla(step);

const ACTIONS = {
  Lock: 'Lock(1, e.s)',
  Execute: 'Execute(1)',
  Prepare: 'Prepare(1, e.s)',
  VoteAsWriter: 'VoteAsWriter(1, e.s)',
  VoteAsReader: 'VoteAsReader(1, e.s)',
  Decide: 'Decide(1)',
  Abort: 'Abort(1)',
  Report: "Report(1) /\\ (<<1, e.outcome>> \\in outcomes')",
  Finish: 'Finish(1, e.s, e.outcome)',
  Forget: 'Forget(1)',
  Commit: 'Commit(e.s)',
  Elect: 'Elect(e.s, 0)',
  BecomeReady: 'BecomeReady(e.s)',
};

export const EVERY = Object.keys(ACTIONS);

function moduleOf({ steps, shards, writers }) {
  const numbersOf = (some) => tla(new Set([...some].map((s) => shards.indexOf(s) + 1)));
  return {
    steps,
    records: steps.map(recordOf),
    init: 'Init',
    actions: { ...ACTIONS, Begin: `Begin(1, 1, ${numbersOf(writers)})`, Drop: 'Drop(1, e.s)' },
    seen: 'TRUE',
    constants: {
      Shard: numbersOf(shards), Txn: '{1}', Plain: '{}', MaxElections: steps.length, Gap: '"none"',
    },
    invariants: ['TypeOK', 'AllOrNothing'],
  };
}
