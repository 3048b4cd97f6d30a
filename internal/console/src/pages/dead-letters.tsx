import '../style/failures.css';

import type { JSX } from 'preact';

import { ActButton } from '../actions/act';
import { type Choice, many } from '../actions/many';
import { api, ask, inOutbox, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { findOutbox, several } from '../api/outboxes';
import { discardLetter, earlierStays, letterName, replayLetter } from '../actions/letters';
import { copy } from '../parts/copy';
import { Takeaway } from '../parts/export';
import { asked, errorTextFilter, type Filter, Filters, Pager, variantFilter } from '../parts/filters';
import { Head } from '../parts/head';
import { displayName } from '../parts/names';
import { OnlyOne, OutboxTag } from '../parts/outboxes';
import { Part, State } from '../parts/states';
import { useSubscriptions } from '../parts/subscriptions';
import { type Column, type Selection, Table, useSelection } from '../parts/table';
import { Ago } from '../parts/when';
import { chosenOutbox, link, place, refine } from '../router';
import { gist, number } from '../words';

type Letter = Schemas['DeadLetter'];

const columns: readonly Column<Letter>[] = [
  { head: 'Event', class: 'main-cell c1', width: 'w-event', cell: (d) => <a href={link('dead-letters', d.seq)}>{d.eventType}</a> },
  { head: 'Aggregate', class: 'dim c5', width: 'w-agg', cell: (d) => d.aggregateId },
  { head: 'Subscriber', class: 'dim', width: 'w-agg', cell: (d) => displayName(d.subscription) },
  { head: 'Error', class: 'dim c3', cell: (d) => <span title={d.errorMessage}>{gist(d.errorMessage ?? d.errorCode)}</span> },
  { head: 'Attempts', class: 'num dim', width: 'w-n', cell: (d) => d.retryCount },
  { head: 'Stored', class: 'num dim c2', width: 'w-ago', cell: (d) => <Ago at={d.diedAt} /> },
];

const outboxColumn: Column<Letter> = { head: 'Outbox', class: 'c4', width: 'w-con', cell: (d) => <OutboxTag name={d.outbox} /> };

/** Copies of a subscription's exhausted events. */
export function DeadLetters(): JSX.Element {
  const query = place.value.query;
  const cursor = query.get('cursor') ?? undefined;
  const subs = useSubscriptions(0);
  const filters: readonly Filter[] = [
    { name: 'subscription', word: 'Subscriber', show: displayName, values: subs.value?.map((s) => s.name) ?? [] },
    { name: 'consumer', word: 'Addressed to', rare: true, values: [...new Set(subs.value?.flatMap((s) => s.consumers))] },
    { name: 'eventType', word: 'Type', values: [...new Set(subs.value?.flatMap((s) => s.eventTypes ?? []))].filter((t) => t !== '*') },
    errorTextFilter, { name: 'fingerprint', word: 'Group', several: true, rare: true, show: (v) => v.slice(0, 6) }, variantFilter,
    { name: 'source', word: 'Outbox', rare: true, show: (v) => findOutbox(v)?.name ?? v },
  ];
  const typed = asked(filters);
  const filter = { ...(chosenOutbox.value && { source: chosenOutbox.value }), ...typed };
  const live = useLive(
    `dead letters ${JSON.stringify([filter, cursor])}`,
    // This server has the dead letters of all outboxes.
    (signal) => ask(api.GET('/api/v1/admin/outbox/dead-letters', { params: { query: { ...filter, latest: true, cursor, limit: 50 } }, signal, ...inOutbox('') })),
    { newer: (shown, fresh) => fresh.items.filter((d) => d.seq > (shown.items[0]?.seq ?? 0)).length },
  );
  const selection = useSelection(live.value?.items.map((d) => String(d.seq)) ?? []);
  const some = Object.keys(typed).length > 0;
  const all: Choice = { filter };
  return (
    <>
      <Head tab="Dead letters" title="Dead letters" live={live} text="The latest stored copy of each exhausted event, with its attempts. A replay goes only to the subscriber that failed." />
      {!query.has('source') && <OnlyOne />}
      <section class="sec" aria-labelledby="letters">
        <h2 class="vh" id="letters">Results</h2>
        <Filters filters={filters} end={(
          <span class="btns">
            <Takeaway listings={[{ word: 'Dead letters', path: 'dead-letters', filters: filter, note: 'If an event was exhausted several times, the export includes its earlier dead letters.' }]} />
            {some && !!live.value?.items.length && <>
              <ActButton permission="outbox:dead-letter:replay" onClick={() => many({ kind: 'replay dead letters', choice: { filter: { ...filter, latest: true } }, after: live.again })}>Replay all matching…</ActButton>
              <ActButton permission="outbox:dead-letter:discard" onClick={() => many({ kind: 'discard dead letters', choice: all, note: `${earlier} ${gone}`, after: live.again })}>Discard all matching…</ActButton>
            </>}
          </span>
        )} />
        <Part live={live} what="the dead letters" rows={8}>{({ items, nextCursor }) => items.length === 0 ? <None some={some} /> : (
          <>
            <Table
              label="Dead letters" rows={items} columns={several.value ? columns.toSpliced(3, 0, outboxColumn) : columns} id={(d) => String(d.seq)} name={letterName} href={(d) => link('dead-letters', d.seq)} selection={selection}
              keys={{ r: (d) => replayLetter(d, live.again), s: (d) => discardLetter(d, live.again), y: (d) => void copy(d.eventId, 'the event id') }}
            />
            <Selected selection={selection} again={live.again} />
            <Pager next={nextCursor}>{some ? '' : 'Filter by subscriber or type to replay or discard in bulk.'}</Pager>
          </>
        )}</Part>
      </section>
    </>
  );
}

const earlier = 'If an event was exhausted several times, the count includes its earlier dead letters.';
const gone = 'The dead letters are deleted permanently. The events in the outbox are not changed.';

function Selected({ selection, again }: { selection: Selection; again: () => void }): JSX.Element | null {
  if (selection.size === 0) return null;
  const choice: Choice = { seqs: [...selection.ids].map(Number) };
  const after = () => { selection.clear(); again(); };
  return (
    <div class="bulk" role="region" aria-label="Selection">
      <span><b>{number(selection.size)}</b> selected</span><span class="sep" />
      <ActButton main icon="replay" permission="outbox:dead-letter:replay" onClick={() => many({ kind: 'replay dead letters', choice, after })}>Replay…</ActButton>
      <ActButton permission="outbox:dead-letter:discard" onClick={() => many({ kind: 'discard dead letters', choice, note: `${gone} ${earlierStays}`, after })}>Discard…</ActButton>
      <button class="btn btn-quiet" type="button" onClick={selection.clear}>Clear</button>
    </div>
  );
}

function None({ some }: { some: boolean }): JSX.Element {
  if (!some) return <State shape="done" title="No dead letters"><p>Exhausted events are stored here until they are replayed, discarded or purged.</p></State>;
  return (
    <State icon="search" title="No matching dead letters">
      <button class="btn" type="button" onClick={() => refine({ subscription: undefined, source: undefined, consumer: undefined, eventType: undefined, errorText: undefined, fingerprint: undefined, variant: undefined })}>Clear filters</button>
    </State>
  );
}
