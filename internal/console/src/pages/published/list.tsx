import '../../style/records.css';

import type { JSX } from 'preact';

import { api, ask, inOutbox } from '../../api/client';
import { useLive } from '../../api/live';
import { firstMatches } from '../../api/pages';
import { copy } from '../../parts/copy';
import { asked, type Filter, Filters, NoMatchYet, tenantFilter } from '../../parts/filters';
import { Head } from '../../parts/head';
import { Icon } from '../../parts/icon';
import { OutboxTag, Scope } from '../../parts/outboxes';
import { Part, State } from '../../parts/states';
import { type Column, Table } from '../../parts/table';
import { Ago } from '../../parts/when';
import { link, place, refine } from '../../router';
import { type Published, States } from './states';

const filters: readonly Filter[] = [
  { name: 'eventType', word: 'Type' }, { name: 'aggregateId', word: 'Aggregate' }, tenantFilter, { name: 'idempotencyKey', word: 'Key' }, { name: 'traceId', word: 'Trace' },
  { name: 'from', word: 'Since', kind: 'time' }, { name: 'to', word: 'Before', kind: 'time' },
];

const columns: readonly Column<Published>[] = [
  { head: 'Event', class: 'main-cell c1', cell: (e) => <><a href={link('published', e.id, { outbox: e.outbox })}>{e.eventType}</a> <OutboxTag name={e.outbox} /></> },
  { head: 'Aggregate', class: 'dim c3', cell: (e) => `${e.aggregateType} ${e.aggregateId}` },
  { head: 'Subscribers', class: 'c4', cell: (e) => <States of={e} /> },
  { head: 'Age', class: 'num dim c2', width: 'w-ago', cell: (e) => <Ago at={e.createdAt} /> },
];

/** The log of one outbox or of all, newest first. */
export function PublishedList(): JSX.Element {
  const { query: address, all } = place.value;
  const cursor = address.get('cursor') ?? undefined;
  const type = address.get('eventType');
  const live = useLive(`published ${address.toString()}`, (signal) => (
    firstMatches((from) => ask(api.GET('/api/v1/admin/outbox/published-events', { params: { query: { ...asked(filters), cursor: from, limit: 50 } }, signal, ...(all && inOutbox('*')) })), cursor)
  ));
  return (
    <>
      <div>
        <nav aria-label="Back"><a class="link back" href={type ? link('topics', type) : link('topics')}><Icon name="left" />Topics</a></nav>
        <Head tab="Published events" title="Published events" text={`${all ? 'The logs of all outboxes' : 'The log of this outbox'}, newest first. Each subscriber gets its own copy of an event.`} live={live} />
      </div>
      <section class="sec" aria-labelledby="published">
        <h2 class="vh" id="published">All published events</h2>
        <Filters filters={filters} />
        <Scope asked={live.value?.asked} />
        <Part live={live} what="the published events" rows={8}>{({ items, nextCursor }) => (
          <>
            {items.length === 0 ? <Empty next={nextCursor} /> : (
              <Table
                label="Published events" rows={items} columns={columns} id={(e) => e.id} name={(e) => `${e.eventType} of ${e.aggregateId}`}
                href={(e) => link('published', e.id, { outbox: e.outbox })} keys={{ y: (e) => void copy(e.id, 'the event id') }}
              />
            )}
            <p class="pager">
              {cursor && <button class="link" type="button" onClick={() => refine({})}>Newest</button>}
              {nextCursor && <button class="link" type="button" onClick={() => refine({ cursor: nextCursor })}>Older</button>}
            </p>
          </>
        )}</Part>
      </section>
    </>
  );
}

function Empty({ next }: { next: string | undefined }): JSX.Element {
  if (next) return <NoMatchYet next={next} />;
  if (!filters.some((f) => place.value.query.has(f.name))) return <State icon="stream" title="No published events"><p>Published events are listed here until their retention ends.</p></State>;
  return (
    <State icon="search" title="No published events match these filters">
      <a class="btn" href={link('published')}>Clear filters</a>
    </State>
  );
}
