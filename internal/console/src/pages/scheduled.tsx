import type { JSX } from 'preact';

import { ActButton } from '../actions/act';
import { eventName } from '../actions/records';
import { cancelScheduled, moveScheduled, sendScheduled } from '../actions/scheduled';
import { api, ask, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { firstMatches } from '../api/pages';
import { overview } from '../frame/status';
import { OpenLink, Pane } from '../parts/beside';
import { copy } from '../parts/copy';
import { Takeaway } from '../parts/export';
import { asked, type Filter, Filters, NoMatchYet, tenantFilter } from '../parts/filters';
import { Head } from '../parts/head';
import { narrow } from '../parts/narrow';
import { Bar, Part, State } from '../parts/states';
import { Mark } from '../parts/status';
import { type Column, Table } from '../parts/table';
import { At } from '../parts/when';
import { link, place, refine } from '../router';
import { isOverdue, runbookOf } from '../runbook';
import { may } from '../session';
import { full, minute, now, span } from '../time';
import { RecurringEvents, ScheduledTabs } from './recurring';

type Event = Schemas['Event'];

const filters: readonly Filter[] = [
  { name: 'consumer', word: 'Subscriber' }, { name: 'eventType', word: 'Type' }, { name: 'aggregateId', word: 'Aggregate' }, tenantFilter, { name: 'idempotencyKey', word: 'Key' },
];

const linkTo = (...path: string[]) => link('scheduled', ...path, Object.fromEntries(place.value.query));

/** A scheduled publish has no consumer. */
const consumerOf = (e: Event) => e.consumer || '(published)';

const columns: readonly Column<Event>[] = [
  { head: 'Event', class: 'main-cell c1', cell: (e) => <OpenLink href={linkTo(e.id)}>{e.eventType}</OpenLink> },
  { head: 'Aggregate', class: 'dim c5', cell: (e) => e.aggregateId },
  { head: 'Subscriber', class: 'dim c3', cell: consumerOf },
  { head: 'Due', class: 'c2', width: 'w-cond', cell: (e) => <Due event={e} /> },
];

export function Scheduled({ id }: { id: string | undefined }): JSX.Element {
  return place.value.query.get('tab') === 'recurring' ? <RecurringEvents id={id} /> : <Waiting id={id} />;
}

/** Events that wait for their time, the earliest first. */
function Waiting({ id }: { id: string | undefined }): JSX.Element {
  const unfiltered = filters.every((f) => !place.value.query.get(f.name));
  const query = { ...asked(filters), withoutFlows: unfiltered || undefined, cursor: place.value.query.get('cursor') ?? undefined, limit: 50 };
  const live = useLive(`scheduled ${JSON.stringify(query)}`, (signal) => (
    firstMatches((cursor) => ask(api.GET('/api/v1/admin/outbox/scheduled-events', { params: { query: { ...query, cursor } }, signal })), query.cursor)
  ));
  const pane = id && <Details key={id} id={id} changed={live.again} />;
  if (narrow.value && pane) return pane;
  return (
    <>
      <Head tab="Scheduled events" title="Scheduled events" text="Each event is written or published when it is due. The earliest is listed first. Deadlines are shown with their flows." live={live}>{may('outbox:event:view') && <ScheduledTabs recurring={false} />}</Head>
      {overview.value?.value?.causes.filter(isOverdue).map((c) => (
        <Bar key={c.errorCode} kind="is-bad" shape="dead" end={<a class="link" href={runbookOf(c)} target="_blank" rel="noreferrer">Runbook</a>}>{c.text}</Bar>
      ))}
      <div class={`cols ${pane ? 'cols-pane-s' : ''}`}>
        <section class="sec" aria-labelledby="scheduled">
          <h2 class="vh" id="scheduled">All scheduled events</h2>
          <Filters filters={filters} end={<Takeaway listings={[{ word: 'Scheduled events', path: 'scheduled-events', filters: asked(filters) }]} />} />
          <Part live={live} what="the scheduled events" rows={8}>{({ items, nextCursor }) => (
            <>
              {items.length === 0
                ? <Empty next={nextCursor} />
                : <Table label="Scheduled events" rows={items} columns={columns} id={(e) => e.id} name={eventName} href={(e) => linkTo(e.id)} open={id} keys={{ y: (e) => void copy(e.id, 'the event id') }} />}
              <p class="pager">
                {query.cursor && <button class="link" type="button" onClick={() => refine({})}>Earliest</button>}
                {nextCursor && <button class="link" type="button" onClick={() => refine({ cursor: nextCursor })}>Later</button>}
              </p>
            </>
          )}</Part>
        </section>
        {pane}
      </div>
    </>
  );
}

function Due({ event }: { event: Event }): JSX.Element {
  const wait = Date.parse(event.notBefore ?? '') - now.value;
  if (wait < -minute) return <Mark shape="dead">{span(-wait)} overdue</Mark>;
  return <Mark shape="pending">{wait > 0 ? `in ${span(wait)}` : 'now'}</Mark>;
}

function Empty({ next }: { next: string | undefined }): JSX.Element {
  if (next) return <NoMatchYet next={next} />;
  if (!filters.some((f) => place.value.query.has(f.name))) return <State icon="clock" title="No scheduled events"><p>Events written or published with a NotBefore or a Debounce are listed here until they are due.</p></State>;
  return <State icon="search" title="No scheduled events match these filters"><a class="btn" href={link('scheduled')}>Clear filters</a></State>;
}

function Details({ id, changed }: { id: string; changed: () => void }): JSX.Element {
  const live = useLive(`scheduled event ${id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/scheduled-events', { params: { query: { id } }, signal })));
  const e = live.value?.items[0];
  const after = () => {
    live.again();
    changed();
  };
  return (
    <Pane name={e ? eventName(e) : 'Scheduled event'} text={e && <p><Due event={e} /></p>} back={{ href: linkTo(), word: 'Scheduled events' }} live={live}>
      <Part live={live} what="this event">{() => (e ? (
        <>
          <div class="btns">
            <ActButton icon="clock" permission="outbox:event:replay" of={[e.consumer]} onClick={() => moveScheduled(e, after)}>Reschedule…</ActButton>
            <ActButton permission="outbox:event:replay" of={[e.consumer]} onClick={() => sendScheduled(e, after)}>Send now…</ActButton>
            <ActButton danger permission="outbox:event:skip" of={[e.consumer]} onClick={() => cancelScheduled(e, after)}>Cancel event…</ActButton>
          </div>
          <dl class="kv">
            <dt>Due</dt><dd>{full(e.notBefore ?? e.createdAt)}</dd>
            <dt>Created</dt><dd><At at={e.createdAt} /></dd>
            <dt>Subscriber</dt><dd>{consumerOf(e)}</dd>
            {!e.consumer && <><dt>Topic</dt><dd><a class="link" href={link('topics', e.eventType)}>{e.eventType}</a></dd></>}
            {e.tenant && <><dt>Tenant</dt><dd>{e.tenant}</dd></>}
            <dt>Id</dt><dd class="mono">{e.id}</dd>
            {e.idempotencyKey && <><dt>Key</dt><dd class="mono">{e.idempotencyKey}</dd></>}
            {e.traceId && <><dt>Trace</dt><dd class="mono"><a class="link" href={link('find', { id: e.traceId })}>{e.traceId}</a></dd></>}
          </dl>
        </>
      ) : <p class="dim">This event is not scheduled. It was cancelled, or it was due and is <a class="link" href={link('find', { id })}>in the outbox</a>.</p>)}</Part>
    </Pane>
  );
}
