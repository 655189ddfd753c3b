// Converts the events of build/faults/forward_trace to behaviours of the model Forwarding.
// See tla/README.md, "Traces".
//
// The model has one client that writes to one shard. A run has many, so it is divided: a *part* is
// what happened to a few consecutive writes of one client. All other requests are left out. The
// numbers of writes, terms and epochs are counted from 1 in each part, and log indices count only
// the entries of these writes.
import { tla } from './trace_module.mjs';

export const MODEL = 'Forwarding';

export const SEEDS = '1:6';

const WRITES = 5; // of a part
const PARTS = 12; // of a run

// [planted bug, a seed in which it has an effect]. If the simulator draws other faults from this
// seed one day, the next seeds are tried.
const BUGS = [['effects_are_not_recorded', 1], ['forwarded_results_ignore_gates', 1],
  ['receipts_are_ignored', 4], ['requests_are_repeated_at_once', 2], ['receipts_are_sent_at_once', 108],
  ['earlier_results_are_lost', 11], ['origins_learn_the_commit_index', 85], ['older_epochs_continue', 88],
  ['dropped_effects_are_forgotten', 59]];
const TRIES = 40;

// TakeUnknown needs a stalled log. Each fifth seed has slow disks and a short forward-timeout, and
// about half of these runs contain the action.
const STALLED = {
  action: 'TakeUnknown', args: [40], others: Array.from({ length: TRIES }, (_, i) => [45 + 5 * i]),
};
// Drop needs a leader that is deposed while it executes a request of its own origin.
const DEPOSED = { action: 'Drop', args: [59], others: Array.from({ length: TRIES }, (_, i) => [60 + i]) };

export function runsOf(first, count) {
  return [...Array.from({ length: count }, (_, i) => ({ args: [first + i] })), STALLED, DEPOSED,
    ...BUGS.map(([bug, seed]) => ({
      bug, args: [seed, bug], others: Array.from({ length: TRIES }, (_, i) => [seed + 1 + i, bug]),
    }))];
}

// ---- what is known of a run

const EPOCH_EVENTS = ['enter', 'leave', 'welcome', 'welcomed'];
const ANSWERS = { done: 'TakeDone', 'no effect': 'TakeAnswer', unknown: 'TakeUnknown' };
const EFFECT_LACKS_REPLY = 2, TOMBSTONE = 0;

// The first node that applies an entry shows that it is committed. Adds the number of the process
// to events that have only the number of its node.
function indexOf(events) {
  const homes = new Map(), commits = new Map(), clients = new Map();
  for (const [at, event] of events.entries()) {
    event.line = `at event ${at + 1}: ${JSON.stringify(event)}`;
    event.at = at;
    if (event.e === 'open') homes.set(event.h, event.r);
    event.r ??= homes.get(event.h);
    if (event.e === 'apply') {
      const key = `${event.s}/${event.i}`;
      event.isFirst = !commits.has(key);
      if (event.isFirst) commits.set(key, event.t);
    }
    if (event.e === 'add' && !event.read) {
      const key = `${event.r}/${event.c}/${event.s}`;
      if (!clients.has(key)) clients.set(key, []);
      clients.get(key).push(event);
    }
  }
  return { commits, clients };
}

// A leader that is deposed while a helper encodes an entry discards it. If it then drops the write,
// this has never had an effect.
function markDiscardedEffects(events) {
  for (const effect of events.filter((_, at) => events[at + 1]?.e === 'encode')) {
    const later = events.slice(effect.at);
    const follows = (e, ...fields) => later.some((other) => other.e === e
      && fields.every((field) => other[field] === effect[field]));
    if (!follows('propose', 's', 't', 'i') && follows('drop', 'r', 'n')) effect.e = 'discarded';
  }
}

// ---- a part

class Part {
  constructor(events, commits, writes) {
    Object.assign(this, { events, commits, writes, steps: [] });
    [{ r: this.run, h: this.home, s: this.shard, c: this.client }] = writes;
    this.numbers = new Map(writes.map(({ n }, i) => [n, i + 1]));
    this.terms = [];   // in their order; the model counts from 1
    this.epochs = [];  // the same
    this.entries = []; // of these writes: {n, t, i}
    this.received = new Map(); // the epoch in which each leader has received each write last
    this.isExecuted = new Set();
    this.lacksReply = new Set();
  }

  take(action, event, fields = {}) {
    this.steps.push({ action, why: event.line, n: 0, t: 0, ep: 0, i: 0, with: [], r: '', ...fields });
  }

  isOwn(event) { return event.r === this.run && this.numbers.has(event.n); }

  isAtHome(event) { return event.r === this.run && event.s === this.shard; }

  termOf(t) { return this.terms.indexOf(t) + 1; }

  epochOf(ep) { return this.epochs.indexOf(ep) + 1; }

  isCommitted({ t, i }) { return this.commits.get(`${this.shard}/${i}`) === t; }

  // What happened before the first write, as far as it matters: the present leaders and epoch.
  begin() {
    const { at } = this.writes[0];
    const served = this.events.slice(0, at).filter((e) => e.e === 'apply' && e.s === this.shard
      && e.isFirst);
    const newest = Math.max(0, ...served.map(({ t }) => t));
    const entered = this.events.slice(0, at).findLastIndex((e) => ['enter', 'leave'].includes(e.e)
      && this.isAtHome(e));
    const since = entered < 0 ? [] : this.events.slice(entered, at).filter((e) => this.isAtHome(e)
      && EPOCH_EVENTS.includes(e.e));
    const used = new Set([newest, ...since.filter(({ e }) => e === 'welcome').map(({ t }) => t)]);
    // A leader that is deposed may still serve the home.
    for (const e of this.events.slice(at))
      if (((e.e === 'welcome' && this.isAtHome(e)) || (['effect', 'none'].includes(e.e) && this.isOwn(e)))
        && e.t < newest) used.add(e.t);
    for (const t of [...used].filter((term) => term > 0).sort((a, b) => a - b)) this.serve(t, this.writes[0]);
    for (const event of since) this.event(event);
  }

  serve(t, event) {
    if (this.terms.length > 0) this.take('Elect', event, { t: this.terms.length });
    this.terms.push(t);
    this.take('CommitNoop', event);
  }

  // Number of entries of these writes up to this index in the log of the leader of term t.
  countEntries(t, i) {
    return this.entries.filter((e) => e.i <= i && (e.t === t || (e.t < t && this.isCommitted(e)))).length;
  }

  apply(event) {
    if (event.isFirst && event.t > (this.terms.at(-1) ?? 0)) this.serve(event.t, event);
    const entries = this.entries.filter(({ t, i }) => t === event.t && i === event.i);
    if (event.isFirst) for (const { n } of entries) this.take('Commit', event, { n });
  }

  takeReceipts(event) {
    const own = event.with.filter(([number]) => this.numbers.has(number));
    for (const [number, flags] of own)
      if (flags & EFFECT_LACKS_REPLY) this.lacksReply.add(this.numbers.get(number));
    this.take('TakeReceipts', event, { with: own.map(([number]) => this.numbers.get(number)) });
  }

  execute(event) {
    const n = this.numbers.get(event.n), epoch = this.received.get(`${event.l}/${event.n}`);
    const fields = { n, t: this.termOf(event.t), ep: this.epochOf(epoch) };
    const key = `${n}/${event.t}/${epoch}`;
    if (this.isExecuted.has(key) || event.t === 0) return; // the result of an effect
    this.isExecuted.add(key);
    if (event.e === 'effect') {
      this.entries.push({ n, t: event.t, i: event.i });
      fields.with = event.with.map((number) => this.numbers.get(number)).filter(Boolean);
    }
    this.take(event.e === 'effect' ? 'ExecuteWithEffect' : 'ExecuteWithoutEffect', event, fields);
  }

  end(event) {
    const n = this.numbers.get(event.n), r = event.result;
    if (this.lacksReply.has(n)) return; // the model has no results that are too large for the log
    const action = event.by !== 'answer' ? 'End' : ANSWERS[r];
    this.take(action, event, { n, r, ep: event.by === 'answer' ? this.epochOf(event.ep) : 0 });
  }

  // Events at the home and at leaders about its epochs.
  epochEvent(event) {
    if (event.e === 'enter' || event.e === 'leave') {
      if (this.epochs.at(-1) === 0) this.epochs.pop(); // the step was taken when the home left
      else if (this.epochs.length > 0) this.take('NewEpoch', event);
      this.epochs.push(event.ep ?? 0);
    } else if (event.ep !== this.epochs.at(-1)) {
      return; // the home has already begun the next epoch
    } else if (event.e === 'welcome') {
      this.take('Welcome', event,
        { t: this.termOf(event.t), i: this.countEntries(event.t, event.i) });
    } else {
      this.take('TakeWelcome', event, { ep: this.epochOf(event.ep) });
    }
  }

  event(event) {
    if (event.e === 'apply' && event.s === this.shard) this.apply(event);
    else if (EPOCH_EVENTS.includes(event.e) && this.isAtHome(event))
      this.epochEvent(event);
    else if (event.e === 'receipts' && this.isAtHome(event)) this.takeReceipts(event);
    else if (this.isOwn(event)) this.ownEvent(event);
  }

  ownEvent(event) {
    if (event.e === 'send')
      this.take('Send', event, { n: this.numbers.get(event.n), ep: this.epochOf(event.ep) });
    else if (event.e === 'receive') this.received.set(`${event.l}/${event.n}`, event.ep);
    else if (event.e === 'effect' || event.e === 'none') this.execute(event);
    else if (event.e === 'end') this.end(event);
    else if (event.e === 'drop')
      this.take('Drop', event, { n: this.numbers.get(event.n), ep: this.epochOf(event.ep) });
  }

  // Until the client or its home ends, the receipts of the home are lost, or
  // nothing more happens to these writes.
  translate() {
    const from = this.writes[0].at;
    const ends = this.events.findIndex((e, at) => at > from && ((e.e === 'open' && e.h === this.home)
      || (e.e === 'receipts' && this.isAtHome(e) && e.with.some(([n]) => n === TOMBSTONE))
      || (e.e === 'forget' && e.r === this.run && e.c === this.client)));
    const to = this.events.findLastIndex((e, at) => (ends < 0 || at < ends) && (this.isOwn(e)
      || (e.e === 'apply' && e.rows.some(([, r, n]) => this.isOwn({ r, n })))));
    this.begin();
    for (const event of this.events.slice(from, to + 1)) this.event(event);
  }
}

// Parts in which much has happened say more, above all if writes were sent again.
const INTERESTING = ['NewEpoch', 'TakeReceipts', 'End', 'Elect', 'ExecuteWithoutEffect'];
const REPEAT_WORTH = 10;

function worthOf({ steps }) {
  const sent = steps.filter(({ action }) => action === 'Send').map(({ n }) => n);
  return steps.filter(({ action }) => INTERESTING.includes(action)).length
    + REPEAT_WORTH * (sent.length - new Set(sent).size);
}

export function translate(events) {
  const { commits, clients } = indexOf(events);
  markDiscardedEffects(events);
  const parts = [];
  for (const writes of clients.values()) {
    for (let at = 0; at < writes.length; at += WRITES - 1) {
      const part = new Part(events, commits, writes.slice(at, at + WRITES));
      part.translate();
      parts.push(part);
    }
  }
  const chosen = parts.filter(({ steps }) => steps.some(({ action }) => action === 'Send'))
    .sort((a, b) => worthOf(b) - worthOf(a)).slice(0, PARTS);
  // Some seeds forward no write. EVERY shows that the default seeds do.
  return { parts: chosen.map(moduleOf), complaint: null };
}

// ---- the module of a part

const recordOf = ({ why, ...step }) => tla({ ...step, with: new Set(step.with) });

const ACTIONS = {
  Elect: 'Elect(e.t, 0)',
  CommitNoop: 'CommitNoop',
  Commit: '(tail[term] # <<>>) /\\ (tail[term][1].n = e.n) /\\ Commit',
  NewEpoch: 'NewEpoch',
  Welcome: 'Welcome(e.t) /\\ (LastIndex(e.t) = e.i)',
  TakeWelcome: '\\E w \\in welcomes : (w.e = e.ep) /\\ TakeWelcome(w)',
  TakeReceipts: `IF Older = {} THEN UNCHANGED vars
           ELSE TakeReceipts /\\ ((Older \\cap Kept) = (Older \\cap e.with))`,
  Send: '(entered.e = e.ep) /\\ Send(e.n)',
  ExecuteWithEffect: `\\E m \\in flight : (m.n = e.n) /\\ (m.e = e.ep) /\\ Read(m, e.t)
           /\\ (Len(tail'[e.t]) > Len(tail[e.t]))
           /\\ ((tail'[e.t][Len(tail'[e.t])].with \\cap open) = (e.with \\cap open))`,
  ExecuteWithoutEffect: `\\E m \\in flight : (m.n = e.n) /\\ (m.e = e.ep) /\\ Read(m, e.t)
           /\\ (e.n \\in kept'[e.t])`,
  TakeAnswer: `\\E a \\in answers : (a.n = e.n) /\\ (a.e = e.ep) /\\ TakeAnswer(a)`,
  TakeDone: '\\E i \\in 1..Len(log) : (log[i].n = e.n) /\\ TakeDone(i)',
  TakeUnknown: 'TakeUnknown(e.n)',
  Drop: 'IF e.n \\in open THEN Drop(e.ep, {e.n}) ELSE UNCHANGED vars',
  End: 'IF result[e.n] = "none yet" THEN GiveUp(e.n) ELSE UNCHANGED vars',
};

export const EVERY = Object.keys(ACTIONS);

function moduleOf(part) {
  return {
    steps: part.steps,
    records: part.steps.map(recordOf),
    init: 'Init',
    actions: ACTIONS,
    seen: 'IF e.r = "" THEN TRUE ELSE result\'[e.n] = e.r',
    constants: {
      Write: `{${[...part.numbers.values()].join(', ')}}`,
      MaxTerm: Math.max(1, part.terms.length), MaxEpoch: Math.max(1, part.epochs.length),
      Rare: 'TRUE', Gap: '"none"',
    },
    invariants: ['TypeOK', 'AtMostOnce', 'DoneTookEffect', 'NoEffectStays', 'InOrder'],
  };
}
