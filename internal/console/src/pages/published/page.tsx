import '../../style/records.css';
import '../../style/subs.css';

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';

import { api, ask, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { useKeys } from '../../keys';
import { copy, Copy } from '../../parts/copy';
import { Head } from '../../parts/head';
import { Icon } from '../../parts/icon';
import { Headers, Payload } from '../../parts/json';
import { Elsewhere } from '../../parts/outboxes';
import { Search, searched } from '../../parts/search';
import { Part } from '../../parts/states';
import { isPostponed, Mark, shapeOfState } from '../../parts/status';
import { type Column, Table } from '../../parts/table';
import { Tree } from '../../parts/tree';
import { Ago, At } from '../../parts/when';
import { Why } from '../../parts/why';
import { link } from '../../router';
import { now, span } from '../../time';
import { capital, count, number, stateWord } from '../../words';
import { topicsConsumer } from '../webhooks/endpoints';
import { type Published, shapeOfEvent, statesOf } from './states';

type Status = Schemas['SubscriberStatus'];

/** One published event, and how far it has come at each subscriber. */
export function PublishedPage({ id }: { id: string }): JSX.Element {
  const live = useLive(`published event ${id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/published-events/{id}', { params: { path: { id } }, signal })));
  useKeys({ y: () => void copy(id, 'the event id') });
  const e = live.value;
  return (
    <>
      <div>
        <nav aria-label="Back"><a class="link back" href={link('published', { eventType: e?.eventType })}><Icon name="left" />Published events</a></nav>
        {e ? (
          <Head
            tab={`${e.eventType}, published event`} shape={shapeOfEvent(e)} live={live} text={<span role="status">{sentence(e)}</span>}
            title={<>{e.eventType} <span class="faint">for {e.aggregateType} {e.aggregateId}</span></>}
          />
        ) : <Head tab="Published event" title={<span class="mono">{id}</span>} />}
      </div>
      <Elsewhere of="published-events" id={id} missing={!e && live.error?.status === 404}>
        <Part live={live} what="this published event">{(event) => (
          <div class="cols cols-side">
            <div class="stack">
              <Payload of={event} />
              {event.subscribers.length > 0 && <Subscribers of={event} />}
              <Tree id={event.id} traceId={event.traceId} />
              <Headers of={event} />
            </div>
            <Facts of={event} />
          </div>
        )}</Part>
      </Elsewhere>
    </>
  );
}

function sentence(e: Published): string {
  const published = `Published ${span(now.value - Date.parse(e.createdAt))} ago`;
  if (e.contentType === 'application/vnd.jetmesh.erased') return `${published}, and erased since. No further subscriber gets it.`;
  if (!e.position) return `${published}, and waiting for the relay. If this lasts, Doctor says why.`;
  if (e.subscriberCount === 0) return `${published}. It has no subscribers, and is kept for those that subscribe later.`;
  return `${published}. ${count(e.subscriberCount, 'subscriber')}: ${statesOf(e)}.`;
}

const reasons: Record<string, string> = {
  'not copied': 'The relay has yet to make its copy.', 'before start': 'It starts after this event.', purged: 'Its copy was handled or skipped, then purged.',
  erased: 'Erased events are not copied.', held: 'Behind an exhausted event of this aggregate.', 'taps only': 'It had taps, but no owner.',
};

function stateOf(s: Status): string {
  if (isPostponed(s)) return 'postponed';
  return s.eventState === 'running' ? s.eventState : stateWord(s.state);
}

function detailsOf(s: Status): ComponentChildren {
  if (isPostponed(s)) return s.errorMessage;
  if (s.eventState === 'running' || s.waitReason) return <><Why of={s} />{!s.copyId && ', not copied yet'}</>;
  if (s.consumer === topicsConsumer && ['handled', 'taps only'].includes(s.state)) return 'For webhook endpoints. Its copy shows their deliveries.';
  return reasons[s.state] ?? (s.state === 'handled' ? '' : s.errorMessage ?? s.errorCode);
}

const columns: readonly Column<Status>[] = [
  { head: 'Subscriber', class: 'main-cell c1', width: 'w-name', cell: (s) => <>{s.copyId ? <a href={link('events', s.copyId)}>{s.consumer}</a> : s.consumer}{s.removed && <span class="faint"> (unsubscribed)</span>}</> },
  { head: 'State', class: 'c2', width: 'w-of', cell: (s) => <Mark shape={shapeOfState(stateOf(s))}>{stateOf(s)}</Mark> },
  { head: 'Details', class: 'dim c4', cell: detailsOf },
  { head: 'Changed', class: 'num dim', width: 'w-ago', cell: (s) => <Ago at={s.updatedAt} /> },
];

const step = 20;

function Subscribers({ of: e }: { of: Published }): JSX.Element {
  const [most, setMost] = useState(step);
  const found = e.subscribers.filter((s) => `${s.consumer} ${stateOf(s)}`.toLowerCase().includes(searched()));
  return (
    <section class="sec" aria-labelledby="subscribers">
      <div class="sec-head"><h2 id="subscribers">Subscribers</h2></div>
      {(e.subscribers.length > step || searched()) && <div class="filters filters-find" role="search"><Search label="Subscriber or state" /></div>}
      {found.length === 0
        ? <p class="dim">No subscriber matches.</p>
        : <Table label="Subscribers" rows={found.slice(0, most)} columns={columns} id={(s) => s.consumer} name={(s) => s.consumer} href={(s) => (s.copyId ? link('events', s.copyId) : link('topics', e.eventType))} />}
      {found.length > most && <p class="pager"><span>{number(most)} of {number(found.length)}</span><button class="link" type="button" onClick={() => setMost(most + 5 * step)}>Show more</button></p>}
    </section>
  );
}

function Facts({ of: e }: { of: Published }): JSX.Element {
  const row = (word: string, value: ComponentChildren, copied?: string) => value && <><dt>{word}</dt><dd>{value} {copied && <Copy text={copied} what={`the ${word.toLowerCase()}`} />}</dd></>;
  return (
    <section class="sec" aria-labelledby="facts">
      <div class="sec-head"><h2 id="facts">Details</h2></div>
      <dl class="kv">
        {row('Id', <span class="mono">{e.id}</span>, e.id)}
        {row('Topic', <a class="link" href={link('topics', e.eventType)}>{e.eventType}</a>)}
        {row(capital(e.aggregateType), <a class="link" href={link('find', { id: e.aggregateId })}>{e.aggregateId}</a>, e.aggregateId)}
        {row('Tenant', e.tenant && <a class="link" href={link('published', { tenant: e.tenant })}>{e.tenant}</a>, e.tenant)}
        {row('Idempotency key', e.idempotencyKey && <span class="mono">{e.idempotencyKey}</span>, e.idempotencyKey)}
        {row('Trace', e.traceId && <a class="link mono" href={link('find', { id: e.traceId })}>{e.traceId}</a>, e.traceId)}
        {row('Published', <At at={e.createdAt} />)}
      </dl>
    </section>
  );
}
