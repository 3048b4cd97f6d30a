import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { ActButton } from '../../actions/act';
import { eventName, replayEvent, skipEvent } from '../../actions/records';
import { api, askRecord, ask, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { Sign } from '../../parts/icon';
import { Part } from '../../parts/states';
import { Ago } from '../../parts/when';
import { link } from '../../router';
import { may } from '../../session';
import { now, span } from '../../time';
import { count, number } from '../../words';
import type { Subscription } from './condition';

const step = 5;

/** Aggregates whose events wait behind one that fails. */
export function Blocked({ sub, keys, again }: { sub: Subscription; keys: readonly string[]; again: () => void }): JSX.Element {
  const [most, setMost] = useState(step);
  return (
    <section class="sec" aria-label="Held back">
      <div class="sec-head"><h3>Held back</h3><span class="faint">{count(keys.length, 'key')}{keys.length >= 1000 && ' at least'}</span></div>
      <ul class="stack-s">{keys.slice(0, most).map((key) => <Key key={key} sub={sub} name={key} again={again} />)}</ul>
      {keys.length > most && <p class="pager"><button class="link" type="button" onClick={() => setMost(most + 4 * step)}>Show more of {number(keys.length)}</button></p>}
    </section>
  );
}

interface Head {
  event: Schemas['EventDetail'];
  etag: string | undefined;
  record: Schemas['FailureRecord'] | undefined;
  /** Events of the aggregate that were written after it, the oldest first. */
  behind: readonly string[];
  /** There may be more behind it. */
  atLeast: boolean;
}

/** The API names the aggregate alone; its trace has the event that fails, and those that came after. */
async function headOf(sub: Subscription, type: string, id: string, signal: AbortSignal): Promise<Head | undefined> {
  const trace = await ask(api.GET('/api/v1/admin/outbox/trace/{id}', { params: { path: { id } }, signal }));
  const failing = new Set(trace.items.filter((i) => i.kind === 'record' && i.subscription === sub.name && i.status === 'failed' && !i.details?.['exhausted']).map((i) => i.eventId));
  const written = trace.items.filter((i) => i.kind === 'event' && i.details?.['aggregateType'] === type && sub.consumers.includes(String(i.details['consumer'])));
  const at = written.findIndex((i) => failing.has(i.eventId));
  const eventId = written[at]?.eventId;
  if (!eventId) return undefined;
  const { value: event, etag } = await askRecord(api.GET('/api/v1/admin/outbox/events/{id}', { params: { path: { id: eventId } }, signal }));
  return { event, etag, record: event.records?.find((r) => r.subscription === sub.name), behind: written.slice(at + 1).map((i) => i.at), atLeast: (trace.incomplete?.length ?? 0) > 0 };
}

function Key({ sub, name, again }: { sub: Subscription; name: string; again: () => void }): JSX.Element {
  const [type, id] = [name.slice(0, name.indexOf('/')), name.slice(name.indexOf('/') + 1)];
  const allowed = may('outbox:event:view');
  const live = useLive(`blocked ${sub.name} ${name}`, (signal) => (allowed ? headOf(sub, type, id, signal) : Promise.resolve(undefined)));
  return (
    <li class="need-s">
      <Sign shape="failed" />
      <div>
        <b>{[type, id].filter(Boolean).join(' ')}</b>
        {allowed && <Part live={{ ...live, value: live.value ?? (live.at > 0 ? null : undefined) }} what="its events" rows={1}>{(head) => (head
          ? <AtHead sub={sub} head={head} again={() => { live.again(); again(); }} />
          : <p class="dim"><a class="link" href={link('events', { aggregateType: type, aggregateId: id })}>Its events</a></p>)}
        </Part>}
      </div>
    </li>
  );
}

function AtHead({ sub, head: { event, etag, record, behind, atLeast }, again }: { sub: Subscription; head: Head; again: () => void }): JSX.Element {
  const next = record?.nextRetryAt ?? event.nextRetryAt;
  const wait = next ? Date.parse(next) - now.value : 0;
  const [attempt, most] = [record?.retryCount ?? event.retryCount, record?.maxRetries ?? event.maxRetries];
  const since = record?.attempts?.[0]?.startedAt ?? event.createdAt;
  const target = { id: event.id, name: eventName(event), etag, after: again };
  return (
    <>
      {' '}<span class="faint">for <Ago at={since} /></span>
      <p class="dim">
        <a class="link" href={link('events', event.id)}>{event.eventType}</a> fails: {record?.errorMessage ?? event.errorMessage ?? record?.errorCode ?? event.errorCode}.{' '}
        Attempt {attempt}{attempt <= most && ` of ${most}`}{wait > 0 ? `, the next in ${span(wait)}` : ''}.
      </p>
      {behind.length > 0 && (
        <p class="dim">
          <a class="link" href={link('events', { aggregateType: event.aggregateType, aggregateId: event.aggregateId, consumer: sub.consumers, createdFrom: behind[0] })}>{atLeast && 'At least '}{count(behind.length, 'event')}</a>{' '}
          {behind.length === 1 ? 'waits' : 'wait'} behind it.
        </p>
      )}
      {sub.kind === 'owner' && (
        <div class="btns">
          <ActButton icon="replay" permission="outbox:event:replay" onClick={() => replayEvent(target)}>Try now…</ActButton>
          <ActButton icon="skip" permission="outbox:event:skip" onClick={() => skipEvent(target)}>Skip it, let the others go…</ActButton>
        </div>
      )}
    </>
  );
}
