import type { Schemas } from '../../api/client';
import type { IconName, Shape } from '../../parts/icon';
import { displayName } from '../../parts/names';
import { count, inStateWords, sagaWord } from '../../words';
import { entryLook } from '../flows/states';

type Trace = Schemas['Trace'];
type Item = Trace['items'][number];
type Attempt = Schemas['Attempt'];

/** Something that happened, as a person would tell it. */
export interface Moment {
  at: number;
  iso: string;
  /** Milliseconds, where it took time. */
  took?: number;
  icon?: IconName;
  shape?: Shape;
  title: string;
  /** Where the title leads. */
  to?: readonly [page: string, id: string];
  text?: string;
  /** In somebody's own words. */
  quote?: string;
  error?: string;
  stack?: string;
  /** Dead letters that it left. */
  dead?: readonly number[];
  /** The row of the strip: "Outbox", a subscription, a saga, "Operators". */
  row: string;
  /** Attempts of one event at one subscription: those that failed alike are told at once. */
  attempt?: number;
  /** It stands for attempts that are not kept. */
  gap?: boolean;
  /** Whose attempt it is, because names may be alike: a subscription, or "" for the consumer's owner. */
  by?: string;
  /** The record that it is about, in the life of several ones. */
  about?: { id: string; page: string; name: string };
}

interface Known {
  /** With whole errors and stacks, which a trace shortens. */
  attempts?: readonly Attempt[];
  maxRetries?: number;
  /** It is exhausted: its last attempt was the last. */
  exhausted?: boolean;
}

const byPeople: Record<string, string> = {
  replayEvent: 'replayed it', skipEvent: 'skipped it', failEvent: 'marked it as failed', dispatchEvent: 'marked it as handled', enqueueEvent: 'wrote it manually',
  replaceEvent: 'edited and replayed it', cancelRun: 'cancelled its run', cancelRunAndSkip: 'skipped it, and cancelled its run',
  replayEvents: 'replayed it in bulk', skipEvents: 'skipped it in bulk', failEvents: 'marked it as failed in bulk', dispatchEvents: 'marked it as handled in bulk',
  replayCommand: 'replayed it', skipCommand: 'skipped it', failCommand: 'marked it as failed', succeedCommand: 'marked it as handled', runCommand: 'took it over', enqueueCommand: 'wrote it manually',
  replayCommands: 'replayed it in bulk', skipCommands: 'skipped it in bulk', failCommands: 'marked it as failed in bulk', succeedCommands: 'marked it as handled in bulk',
  retryFlow: 'retried the flow', undoFlow: 'undid the flow', skipFlowUndo: 'skipped an undo of the flow', resolveFlow: 'resolved the flow',
  replaySaga: 'replayed the saga', skipSagaStep: 'skipped a step of the saga', replayDeadLetter: 'replayed its dead letter', discardDeadLetter: 'discarded its dead letter',
  replayDeadLetters: 'replayed its dead letter in bulk', discardDeadLetters: 'discarded its dead letter in bulk', redeliverToWebhookEndpoint: 'resent it to a webhook endpoint',
};

/** Where an event still waits: "waiting at webhook endpoint acme, which is disabled". */
export function waitsOf(trace: Trace | undefined, id: string): string[] {
  return trace?.items.filter((i) => i.eventId === id && said(i, 'waitsFor')).map((i) => `waiting at ${said(i, 'waitsFor')}, which ${said(i, 'why')}`) ?? [];
}

/** The taps' copies in the trace of an event. */
function copiesIn(trace: Trace | undefined, id: string): Item[] {
  return trace?.items.filter((i) => i.kind === 'event' && said(i, 'originalId') && i.eventId !== id) ?? [];
}

/** The consumers whose copies of an event are in a state. */
export function tapsWhere(trace: Trace | undefined, id: string, states: readonly string[]): string[] {
  const stateOf = (i: Item) => (i.details?.['planned'] ? 'postponed' : said(i, 'state'));
  return copiesIn(trace, id).filter((i) => states.includes(stateOf(i))).map((i) => said(i, 'consumer'));
}

/** An event's own history. Each copy has a page for its own. */
export function withoutCopies(trace: Trace, id: string): Trace {
  const copies = new Set(copiesIn(trace, id).map(idOf));
  return { ...trace, items: trace.items.filter((i) => !copies.has(idOf(i))) };
}

/** Turns what is known under an id into a story. What several sources tell, it tells once. */
export function momentsOf(trace: Trace, known: Known = {}): Moment[] {
  const out: Moment[] = [];
  const owners = new Map(trace.items.filter((i) => i.kind === 'event' || i.kind === 'command').map((i) => [idOf(i), said(i, 'consumer')]));
  const records = new Map(trace.items.filter((i) => i.kind === 'event' || i.kind === 'command').map((i) => [
    idOf(i), { id: idOf(i), page: i.details?.['published'] ? 'published' : `${i.kind}s`, name: said(i, 'eventType') || said(i, 'commandType') },
  ]));
  const told = new Set(trace.items.filter((i) => i.kind === 'webhook-delivery').map((i) => i.subscription ?? ''));
  const decided = new Set(trace.items.filter((i) => i.kind === 'audit').flatMap((i) => [idOf(i), said(i, 'target')]));
  const finished = new Set(trace.items.filter((i) => (i.kind === 'attempt' || i.kind === 'command-attempt') && i.status === 'succeeded' && !i.subscription).map(idOf));
  const add = (i: Item, m: Omit<Moment, 'at' | 'iso'>) => { out.push({ at: Date.parse(i.at), iso: i.at, about: records.size > 1 ? records.get(idOf(i)) : undefined, ...m, title: displayName(m.title), row: displayName(m.row) }); };

  for (const i of trace.items) {
    const owner = owners.get(idOf(i)) ?? '';
    const ofIt = (m: Moment) => records.size < 2 || m.about?.id === idOf(i);
    const error = errorOf(i.summary);
    if (i.details?.['flow']) {
      const flow = `Flow ${said(i, 'name')}`;
      add(i, { ...entryLook(i.kind === 'saga' ? 'started' : (i.status ?? '')), title: flow, to: ['flows', i.sagaId ?? ''], text: i.summary.slice(flow.length + 1).trim(), row: flow });
      continue;
    }
    switch (i.kind) {
      case 'event':
      case 'command':
        if (i.details?.['published']) add(i, { icon: 'db', title: 'Published to its topic', text: `(${inStateWords(said(i, 'subscribers'))})`, row: 'Outbox' });
        else if (said(i, 'originalId')) add(i, { icon: 'db', title: 'Copied from the original', to: ['events', said(i, 'originalId')], text: `for ${owner}`, row: 'Outbox' });
        else if (said(i, 'publishedId')) add(i, { icon: 'db', title: 'Copied from the published event', to: ['published', said(i, 'publishedId')], text: `for ${owner}`, row: 'Outbox' });
        else add(i, { icon: 'db', title: said(i, 'notBefore') ? 'Scheduled' : 'Written', text: i.sagaId ? `for ${owner}, in the saga's final transaction` : `for ${owner || 'subscribers'}`, row: i.kind === 'event' ? 'Outbox' : owner });
        break;
      case 'published':
        add(i, { icon: 'stream', title: 'Sent to NATS', took: since(out.filter(ofIt), i), row: 'Outbox' });
        break;
      case 'message': {
        const text = `as message ${Number(i.details?.['seq']).toLocaleString('en')}`;
        const first = out.findLast((m) => ofIt(m) && m.title === 'Sent to NATS' && m.row === 'Outbox' && Math.abs(m.at - Date.parse(i.at)) < 1000);
        if (first) first.text = text;
        else add(i, { icon: 'stream', title: number(i, 'generation') ? 'Sent to NATS again' : 'Sent to NATS', text, row: 'Outbox' });
        break;
      }
      case 'attempt':
      case 'command-attempt': {
        const where = i.subscription ?? owner;
        if (i.subscription && told.has(i.subscription)) break; // the delivery says more
        const whole = known.attempts?.find((a) => a.startedAt === i.at);
        const n = number(i, 'attempt') ?? Number(/^attempt (\d+)/.exec(i.summary)?.[1] ?? 1);
        const ok = i.status === 'succeeded';
        if (said(i, 'repeatOf')) {
          add(i, { shape: 'done', title: `Dropped by ${where} as a repeat`, text: `of event ${said(i, 'repeatOf')}, which had its key`, row: where, attempt: n, by: '' });
          break;
        }
        add(i, {
          shape: ok ? 'done' : 'failed', title: ok ? `Handled by ${where}` : `${where} failed, attempt ${n}${known.maxRetries && !i.subscription && n <= known.maxRetries ? ` of ${known.maxRetries}` : ''}`,
          text: said(i, 'instance') && `on ${said(i, 'instance')}`, took: number(i, 'durationMs'), row: where, attempt: n, by: i.subscription ?? '', ...(ok ? {} : { error: whole?.errorMessage || whole?.errorCode || error, stack: whole?.stack }),
        });
        break;
      }
      case 'dead-letter': {
        const last = out.findLast((m) => ofIt(m) && m.by === (i.subscription ?? '')) ?? out.findLast((m) => ofIt(m) && m.by === '' && m.shape === 'failed');
        const seq = number(i, 'seq') ?? 0;
        if (last) Object.assign(last, { shape: 'dead', title: last.title.includes(': exhausted') ? last.title : `${last.title}: exhausted`, dead: [...(last.dead ?? []), seq] });
        else add(i, { shape: 'dead', title: `Exhausted in ${i.subscription ?? owner}`, error, dead: [seq], row: i.subscription ?? owner });
        break;
      }
      case 'record': // of decisions, where the audit log may not be seen
        if (number(i, 'omitted') && !told.has(i.subscription ?? '')) {
          add(i, { shape: 'failed', title: `${count(number(i, 'omitted') ?? 0, 'failed attempt is', 'failed attempts are')} not kept`, text: `at ${displayName(i.subscription ?? owner)}`, row: i.subscription ?? owner, gap: true });
        }
        if (said(i, 'waitsFor')) add(i, { shape: 'pending', title: `Waiting at ${said(i, 'waitsFor')}`, text: `which ${said(i, 'why')}`, row: said(i, 'waitsFor').replace(/^webhook /, ''), ...(said(i, 'endpointId') ? { to: ['webhooks', said(i, 'endpointId')] } : {}) });
        if (said(i, 'decidedBy') && !decided.has(idOf(i)) && !decided.has(said(i, 'jobId'))) add(i, { icon: 'person', title: `${said(i, 'decidedBy')} changed its status`, quote: said(i, 'reason'), row: 'Operators' });
        break;
      case 'audit': {
        const refused = i.status !== 'ok';
        add(i, { icon: 'person', title: `${said(i, 'actor') || 'An operator'} ${refused ? '(not applied) ' : ''}${byPeople[said(i, 'action')] ?? said(i, 'action')}`, quote: said(i, 'reason'), row: 'Operators' });
        break;
      }
      case 'settled':
        if (i.sagaId && !i.eventId && !i.commandId) {
          const saga = out.find((m) => m.to?.[1] === i.sagaId);
          if (saga) Object.assign(saga, { took: Date.parse(i.at) - saga.at, shape: i.status === 'dead' ? 'dead' : undefined, text: `${saga.text ? `${saga.text}: ` : ''}${sagaWord(i.status ?? '')}`, error: i.status === 'dead' ? error : undefined });
        } else if (i.details?.['unowned']) {
          add(i, { shape: 'done', title: 'Delivered to taps only', text: `because ${owner} had no owner`, row: 'Outbox' });
        } else if (said(i, 'replacedBy')) {
          add(i, { shape: 'skipped', title: 'Replaced by an edited copy', to: ['events', said(i, 'replacedBy')], row: owner });
        } else if (!finished.has(idOf(i)) && !decided.has(idOf(i))) {
          const handled = said(i, 'markedBy') ? 'Marked as handled' : `Handled by ${owner}`;
          add(i, { shape: i.status === 'skipped' ? 'skipped' : 'done', title: i.status === 'skipped' ? 'Skipped' : handled, row: owner });
        }
        break;
      case 'saga':
        add(i, { icon: 'sagas', title: `Saga ${said(i, 'name')}`, to: ['sagas', i.sagaId ?? ''], row: said(i, 'name') || 'Saga' });
        break;
      case 'saga-step': {
        const saga = out.find((m) => m.to?.[1] === i.sagaId);
        const code = /^step \d+, (.*?), of saga/.exec(i.summary)?.[1];
        if (saga && code && !saga.text?.split(', ').includes(code)) saga.text = [saga.text, code].filter(Boolean).join(', ');
        break;
      }
      case 'webhook-delivery': {
        const name = endpointName(i);
        const ok = i.status === 'succeeded', status = number(i, 'status');
        add(i, {
          shape: ok ? 'done' : 'failed', title: ok ? `Delivered to ${name}` : `Delivery to ${name} failed`, to: ['webhooks', said(i, 'endpointId')], text: status ? `(${status})` : '',
          took: number(i, 'durationMs'), row: `endpoint ${name}`, attempt: number(i, 'attempt'), by: i.subscription ?? name, ...(ok ? {} : { error }),
        });
        break;
      }
      case 'notification': {
        const [, rule, to] = /by rule (.*) to (.*?) (?:succeeded|failed)/.exec(i.summary) ?? [];
        const ok = i.status === 'succeeded';
        add(i, { icon: 'bell', title: ok ? 'Notification sent' : 'Notification failed', to: ['notifications', said(i, 'ruleId')], text: `by rule ${rule ?? ''}, to ${to ?? ''}`, row: 'Operators', ...(ok ? {} : { error }) });
        break;
      }
    }
  }
  out.sort((a, b) => a.at - b.at);
  const last = known.exhausted && out.findLast((m) => m.by === '');
  if (last && last.shape === 'failed') Object.assign(last, { shape: 'dead', title: `${last.title}: exhausted` });
  return out;
}

function endpointName(i: Item): string {
  return /webhook endpoint (.*?) (?:succeeded|failed)/.exec(i.summary)?.[1] ?? 'A webhook endpoint';
}

/** What a subscription is called: of webhook endpoints that is their name. */
export function receiverName(trace: Trace | undefined, subscription: string): string {
  const delivery = trace?.items.find((i) => i.kind === 'webhook-delivery' && i.subscription === subscription);
  return delivery ? endpointName(delivery) : displayName(subscription);
}

function idOf(i: Item): string {
  return i.eventId ?? i.commandId ?? i.sagaId ?? '';
}

function said(i: Item, name: string): string {
  const value = i.details?.[name];
  return typeof value === 'string' ? value : '';
}

function number(i: Item, name: string): number | undefined {
  const value = i.details?.[name];
  return typeof value === 'number' ? value : undefined;
}

/** "attempt 1 failed: handler_error: no such mailbox": what stands behind the word. */
function errorOf(summary: string): string {
  return /(?:failed|dead|dead letter \d+): (?:[a-z_]+: )?(.*)$/s.exec(summary)?.[1] ?? '';
}

function since(out: readonly Moment[], i: Item): number | undefined {
  const written = out.findLast((m) => m.title === 'Written' && m.row === 'Outbox');
  return written && Date.parse(i.at) - written.at;
}

/** A moment, or attempts that failed alike one after the other: told as one, to be unfolded. */
export type Told = Moment | { alike: readonly Moment[] };

/** Of attempts that failed alike the first is told whole; what follows is folded, up to the last one if that exhausted it. */
export function folded(moments: readonly Moment[]): Told[] {
  const out: Told[] = [];
  const chains = new Map<string, { error: string; rest: Moment[] }>();
  for (const m of moments) {
    if (m.gap) chains.clear(); // the errors in between are unknown
    if (m.attempt === undefined || !m.error) {
      out.push(m);
      continue;
    }
    const name = `${m.about?.id ?? ''} ${m.by ?? ''} ${m.row}`;
    const error = m.error.replace(/\d[\w.]*/g, '*'); // durations, ports and ids differ
    const chain = chains.get(name);
    if (chain?.error !== error) {
      chains.set(name, { error, rest: [] });
      out.push(m);
    } else if (m.shape === 'dead') {
      out.push({ ...m, error: undefined, text: [m.text, 'same error'].filter(Boolean).join(', ') });
    } else {
      if (chain.rest.length === 0) out.push({ alike: chain.rest });
      chain.rest.push(m);
    }
  }
  return out.map((t) => ('alike' in t && t.alike.length === 1 && t.alike[0] ? { ...t.alike[0], error: undefined, text: [t.alike[0].text, 'same error'].filter(Boolean).join(', ') } : t));
}
