import { api, ask, Problem, type Schemas } from '../api/client';
import { everywhere } from '../api/outboxes';
import { may, maySome } from '../session';

type Trace = Schemas['Trace'];
type Item = Trace['items'][number];
type Event = Schemas['Event'] & Partial<Pick<Schemas['EventDetail'], 'attempts' | 'records' | 'deadLetters'>>;

/** A trace shows the records of all teams. So a team's timeline and search are put together from its own events. */
export function seesOnlyOwnEvents(): boolean {
  return !may('outbox:event:view') && maySome('outbox:event:view');
}

/** The subscribers that a permission must name to reach a group's dead letters. A team sees no group of a webhook endpoint. */
export function scopeOfGroup({ handler, consumer }: Pick<Schemas['FailureGroup'], 'handler' | 'consumer'>): readonly string[] {
  return seesOnlyOwnEvents() || handler === consumer ? [consumer] : [];
}

function itemsOf(e: Event): Item[] {
  const { id: eventId, consumer, eventType, aggregateType, aggregateId, outbox, notBefore } = e;
  const state = e.replacedBy ? 'replaced' : e.state === 'waiting' ? 'pending' : e.state;
  const item = (kind: Item['kind'], at: string, more: Partial<Item>): Item => ({ kind, at, eventId, summary: '', ...more });
  const attempts = (e.attempts ?? []).flatMap(({ startedAt = e.updatedAt, attempt, generation, instance, durationMs, outcome, omittedBefore: omitted }) => [
    ...(omitted ? [item('record', startedAt, { details: { omitted } })] : []),
    item('attempt', startedAt, { status: outcome, details: { attempt, generation: generation ?? 0, instance, durationMs } }),
  ]);
  const decisions = (e.records ?? []).filter((r) => r.decidedBy && r.status === 'skipped').map(({ updatedAt, decidedBy, reason }) => item('record', updatedAt ?? e.updatedAt, { details: { decidedBy, reason } }));
  const letters = e.state === 'exhausted' ? (e.deadLetters ?? []).map((seq) => item('dead-letter', e.updatedAt, { details: { seq } })) : [];
  return [item('event', e.createdAt, { details: { consumer, eventType, aggregateType, aggregateId, state, outbox, notBefore } }), ...attempts, ...letters, ...decisions];
}

/** The trace of one event, for any caller who may view it. */
export async function traceOfEvent(id: string, signal: AbortSignal): Promise<Trace> {
  const request = { params: { path: { id } }, signal };
  if (!seesOnlyOwnEvents()) return ask(api.GET('/api/v1/admin/outbox/trace/{id}', request));
  return { id, items: itemsOf(await ask(api.GET('/api/v1/admin/outbox/events/{id}', request))) };
}

const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

/** The team's events with an id, an aggregate, a key or a trace, in all outboxes. */
export async function findOwnEvents(id: string, signal: AbortSignal): Promise<Trace> {
  const slash = id.indexOf('/');
  const filters = [{ aggregateId: id }, { idempotencyKey: id }, { traceId: id }, ...(slash > 0 ? [{ aggregateType: [id.slice(0, slash)], aggregateId: id.slice(slash + 1) }] : [])];
  const unless = (status: number) => (e: unknown) => {
    if (e instanceof Problem && e.status === status) return undefined;
    throw e;
  };
  const one = uuid.test(id) ? await ask(api.GET('/api/v1/admin/outbox/events/{id}', { params: { path: { id } }, signal, ...everywhere() })).catch(unless(404)) : undefined;
  if (one) return { id, items: itemsOf(one) };
  // A text that is too long for one filter may fit another.
  const pages = await Promise.all(filters.map((query) => ask(api.GET('/api/v1/admin/outbox/events', { params: { query }, signal, ...everywhere() })).catch(unless(422))));
  const events = new Map(pages.flatMap((page) => page?.items ?? []).map((e) => [e.id, e]));
  if (events.size === 0) throw new Problem(404, 'not_found', 'None of your events has this id.');
  return { id, items: [...events.values()].flatMap(itemsOf), asked: pages.find(Boolean)?.asked, ...(pages.some((page) => page?.nextCursor) && { incomplete: ['older events'] }) };
}
