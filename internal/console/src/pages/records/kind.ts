import { api, ask, askRecord, inOutbox, type Schemas } from '../../api/client';
import type { Message } from '../../api/payload';
import { noCounts, postponedApart } from '../../parts/counts';
import { errorTextFilter, type Filter, tenantFilter, variantFilter } from '../../parts/filters';
import type { Open } from '../../parts/why';
import { stateWord } from '../../words';

/** An event or a command: both are written, tried, and settled or exhausted. */
export interface Row extends Open {
  id: string;
  /** In a list of all outboxes: the name of its own. */
  outbox?: string;
  type: string;
  consumer: string;
  status: string;
  state?: string;
  tenant?: string;
  notBefore?: string;
  aggregateType?: string;
  aggregateId?: string;
  idempotencyKey?: string;
  traceId?: string;
  retryCount: number;
  maxRetries: number;
  nextRetryAt?: string;
  errorCode?: string;
  errorMessage?: string;
  lockedBy?: string;
  createdAt: string;
  /** Of a subscriber's copy: when its event was published. */
  writtenAt?: string;
  updatedAt: string;
  publishedAt?: string;
  settledAt?: string;
  /** Only taps or webhook endpoints listen to its consumer. */
  unowned?: boolean;
  heldBy?: string;
  /** Of an edited event and its copy: the other's id. */
  replacedBy?: string;
  replaces?: string;
}

export const writtenAt = (r: Row): string => r.writtenAt ?? r.createdAt;

export interface Detail extends Row, Message {
  attempts?: readonly Schemas['Attempt'][];
  records?: readonly Schemas['FailureRecord'][];
  deadLetters?: readonly number[];
  duplicateOf?: string;
  publishedId?: string;
  /** Of a tap's copy. */
  originalId?: string;
  leaseUntil?: string;
  decidedBy?: string;
  markedBy?: string;
  reason?: string;
}

export interface Page { items: Row[]; nextCursor?: string; freshness?: Schemas['Freshness']; asked?: Schemas['OutboxAnswer'][] }
export type Query = Record<string, string | string[] | number>;

/** How many failed, of all that there are. */
export interface Troubles {
  exhausted: number;
  retried: number;
  /** Failing at webhook endpoints, or of other outboxes: the list has no failed row for them. */
  elsewhere?: number;
  /** Some failures could not be read. */
  incomplete?: boolean | undefined;
}

export interface Kind {
  noun: 'event' | 'command';
  /** Of its pages. */
  path: 'events' | 'commands';
  /** The API's name of its type, in filters and records. */
  typeField: 'eventType' | 'commandType';
  /** Permissions begin with it. */
  permission: string;
  filters: readonly Filter[];
  /** Statuses that nothing follows. */
  done: string;
  busy: string;
  /** With all, it lists the events of all outboxes. */
  list: (query: Query, signal: AbortSignal, all?: boolean) => Promise<Page>;
  get: (id: string, signal: AbortSignal) => Promise<{ value: Detail; etag: string | undefined }>;
  troubles: (signal: AbortSignal) => Promise<Troubles>;
}

const common: Record<'consumer' | 'aggregateId' | 'idempotencyKey' | 'traceId' | 'createdFrom' | 'createdTo', Filter> = {
  consumer: { name: 'consumer', word: 'Subscriber' },
  aggregateId: { name: 'aggregateId', word: 'Aggregate' },
  idempotencyKey: { name: 'idempotencyKey', word: 'Key' },
  traceId: { name: 'traceId', word: 'Trace' },
  createdFrom: { name: 'createdFrom', word: 'Written since', kind: 'time' },
  createdTo: { name: 'createdTo', word: 'Written before', kind: 'time', rare: true },
};

/** Two statuses are parts of one state. */
const statusWords: Record<string, string> = { pending: 'not sent yet', dispatching: 'sent, without a result' };

const ofEvent = <T extends Schemas['Event']>({ eventType, ...rest }: T) => ({ ...rest, type: eventType });
const ofCommand = <T extends Schemas['Command']>({ commandType, ...rest }: T) => ({ ...rest, type: commandType });

export const events: Kind = {
  noun: 'event', path: 'events', typeField: 'eventType', permission: 'outbox:event', done: 'dispatched', busy: 'dispatching',
  filters: [
    { name: 'status', word: 'Status', several: true, hidden: true, show: (v) => statusWords[v] ?? stateWord(v) },
    { ...common.consumer, several: true },
    { name: 'eventType', word: 'Type', several: true },
    common.aggregateId, tenantFilter, common.idempotencyKey, common.traceId,
    { ...common.createdFrom, name: 'writtenFrom' }, { ...common.createdTo, name: 'writtenTo' },
    // The time of a subscriber's copy, which charts select by.
    { ...common.createdFrom, word: 'Written or copied since', hidden: true }, { ...common.createdTo, word: 'Written or copied before', hidden: true },
    errorTextFilter,
    { name: 'errorCode', word: 'Error code', several: true, rare: true },
    { name: 'aggregateType', word: 'Aggregate type', several: true, rare: true },
    { name: 'failedFrom', word: 'Failed since', kind: 'time', rare: true },
    { name: 'fingerprint', word: 'Failure group', several: true, rare: true, show: (v) => v.slice(0, 6) },
    variantFilter,
    { name: 'exhausted', word: 'Attempts', hidden: true, show: (v) => (v === 'true' ? 'none left' : 'failed, with some left') },
  ],
  list: async (query, signal, all) => {
    const page = await ask(api.GET('/api/v1/admin/outbox/events', { params: { query }, signal, ...(all && inOutbox('*')) }));
    return { ...page, items: page.items.map(ofEvent) };
  },
  get: async (id, signal) => {
    const { value, etag } = await askRecord(api.GET('/api/v1/admin/outbox/events/{id}', { params: { path: { id } }, signal }));
    return { value: ofEvent(value), etag };
  },
  troubles: async (signal) => {
    const { counts, states } = await ask(api.GET('/api/v1/admin/outbox/overview', { signal }));
    const { all, outbox } = counts ?? { all: noCounts, outbox: noCounts };
    const own = postponedApart(states ?? outbox);
    const failing = (c: typeof all) => c.exhausted + postponedApart(c).retrying;
    return { exhausted: own.exhausted, retried: own.retrying, elsewhere: failing(all) - failing(outbox), incomplete: all.incomplete };
  },
};

export const commands: Kind = {
  noun: 'command', path: 'commands', typeField: 'commandType', permission: 'outbox:compensation-command', done: 'succeeded', busy: 'running',
  filters: [
    { name: 'status', word: 'Status', values: ['pending', 'running', 'succeeded', 'failed', 'skipped'] },
    common.consumer, { name: 'commandType', word: 'Command' }, common.aggregateId, common.idempotencyKey, common.traceId, common.createdFrom, common.createdTo,
    { name: 'aggregateType', word: 'Aggregate type', rare: true },
  ],
  list: async (query, signal) => {
    const page = await ask(api.GET('/api/v1/admin/outbox/compensation-commands', { params: { query }, signal }));
    return { ...page, items: page.items.map(ofCommand) };
  },
  get: async (id, signal) => {
    const { value, etag } = await askRecord(api.GET('/api/v1/admin/outbox/compensation-commands/{id}', { params: { path: { id } }, signal }));
    return { value: ofCommand(value), etag };
  },
  troubles: async (signal) => {
    const { groups } = await ask(api.GET('/api/v1/admin/outbox/compensation-commands/failure-summary', { signal }));
    const failed = groups.filter((g) => g.status === 'failed');
    return { exhausted: sum(failed.map((g) => g.exhausted)), retried: sum(failed.map((g) => g.retryable)) };
  },
};

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}
