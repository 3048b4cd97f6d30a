import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { ActButton } from '../../actions/act';
import { eventName, replayEvent, skipEvent } from '../../actions/records';
import { api, askRecord, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { everywhere, outboxOf } from '../../api/outboxes';
import { eventsLink } from '../../parts/counts';
import { Sign } from '../../parts/icon';
import { Part } from '../../parts/states';
import { Ago } from '../../parts/when';
import { link } from '../../router';
import { maySome, scopeOf } from '../../session';
import { now, span } from '../../time';
import { count, gist, number } from '../../words';
import type { Subscription } from './condition';

const step = 5;

type Aggregate = Schemas['BlockedAggregate'];

const title = 'Aggregates that wait';

/** Aggregates whose events wait behind one that is exhausted or retrying. */
export function Blocked({ sub, again }: { sub: Subscription; again: () => void }): JSX.Element | null {
  const [most, setMost] = useState(step);
  const aggregates = sub.blockedAggregates?.toSorted((a, b) => Number(b.held ?? false) - Number(a.held ?? false)) ?? [];
  const total = aggregates.filter((a) => a.held).length + (sub.counts?.blockedAggregates ?? 0);
  if (aggregates.length === 0) return null;
  return (
    <section class="sec" aria-label={title}>
      <div class="sec-head"><h3>{title}</h3><span class="faint">{number(Math.max(total, aggregates.length))}</span></div>
      <ul class="stack-s">{aggregates.slice(0, most).map((a) => <Item key={a.eventId} sub={sub} aggregate={a} again={again} />)}</ul>
      {aggregates.length > most && <p class="pager"><button class="link" type="button" onClick={() => setMost(most + 4 * step)}>Show more</button></p>}
    </section>
  );
}

function Item({ sub, aggregate: a, again }: { sub: Subscription; aggregate: Aggregate; again: () => void }): JSX.Element {
  const allowed = maySome('outbox:event:view');
  const live = useLive(`blocking ${a.eventId}`, async (signal) => (allowed ? askRecord(api.GET('/api/v1/admin/outbox/events/{id}', { params: { path: { id: a.eventId } }, signal, ...everywhere() })) : null));
  const elsewhere = live.error?.status === 404; // in an outbox that this server does not know
  const later = a.blocked ? count(a.blocked, 'event') : 'Later events';
  return (
    <li class="need-s">
      <Sign shape={a.held ? 'dead' : 'failed'} />
      <div>
        <b>{a.aggregateType}/{a.aggregateId}</b> <span class="faint">for <Ago at={a.since} /></span>
        <p class="dim">
          {sub.kind === 'owner' ? <a class="link" href={eventsLink({ state: 'waiting', aggregateType: a.aggregateType, aggregateId: a.aggregateId, consumer: sub.consumers })}>{later}</a> : later} waiting
        </p>
        {elsewhere && <p><a class="link" href={link('events', a.eventId)}>Open the earlier event in its outbox</a></p>}
        {allowed && !elsewhere && <Part live={live} what="the earlier event" rows={1}>{(head) => head && <Head sub={sub} event={head.value} etag={head.etag} again={() => { live.again(); again(); }} />}</Part>}
      </div>
    </li>
  );
}

function Head({ sub, event, etag, again }: { sub: Subscription; event: Schemas['EventDetail']; etag: string | undefined; again: () => void }): JSX.Element {
  const record = event.records?.find((r) => r.subscription === sub.name);
  const next = record?.nextRetryAt ?? event.nextRetryAt;
  const wait = next ? Date.parse(next) - now.value : 0;
  const [attempt, most] = [record?.retryCount ?? event.retryCount, record?.maxRetries ?? event.maxRetries];
  const state = event.state === 'running' ? 'is running again' : next ? 'is retrying' : event.status === 'failed' ? 'is exhausted' : 'is being replayed';
  const outbox = outboxOf(event.outbox);
  const target = { id: event.id, name: eventName(event), etag, outbox, after: again };
  return (
    <>
      <p class="dim">
        <a class="link" href={link('events', event.id, { outbox })}>{event.eventType}</a> {state}: {gist(record?.errorMessage ?? event.errorMessage ?? record?.errorCode ?? event.errorCode)}.{' '}
        Attempt {attempt}{attempt <= most && ` of ${most}`}{wait > 0 ? `, next attempt in ${span(wait)}` : ''}.
      </p>
      {sub.kind === 'owner' && (
        <div class="btns">
          <ActButton icon="replay" permission="outbox:event:replay" of={scopeOf(sub)} onClick={() => replayEvent(target)}>{next ? 'Retry now…' : 'Replay…'}</ActButton>
          <ActButton icon="skip" permission="outbox:event:skip" of={scopeOf(sub)} onClick={() => skipEvent(target)}>Skip…</ActButton>
        </div>
      )}
    </>
  );
}
