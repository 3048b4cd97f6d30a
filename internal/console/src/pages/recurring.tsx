import type { JSX } from 'preact';

import { ActButton } from '../actions/act';
import { pauseRecurring, removeRecurring, resumeRecurring, runRecurring } from '../actions/recurring';
import { api, ask, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { OpenLink, Pane } from '../parts/beside';
import { Head } from '../parts/head';
import { narrow } from '../parts/narrow';
import { Bar, Part, State } from '../parts/states';
import { Mark } from '../parts/status';
import { type Column, Table } from '../parts/table';
import { Ago, At } from '../parts/when';
import { go, link, place, refine } from '../router';
import { now, span } from '../time';

type Recurring = Schemas['RecurringEvent'];

const linkTo = (...path: string[]) => link('scheduled', ...path, Object.fromEntries(place.value.query));

/** Chooses between the two lists of the page Scheduled. */
export function ScheduledTabs({ recurring }: { recurring: boolean }): JSX.Element {
  return (
    <div class="seg" role="group" aria-label="Kind of schedule">
      <button type="button" aria-pressed={!recurring} onClick={() => go(link('scheduled'))}>Once</button>
      <button type="button" aria-pressed={recurring} onClick={() => go(link('scheduled', { tab: 'recurring' }))}>Recurring</button>
    </div>
  );
}

const columns: readonly Column<Recurring>[] = [
  { head: 'Name', class: 'main-cell c1', cell: (e) => <OpenLink href={linkTo(e.id)}>{e.id}</OpenLink> },
  { head: 'Schedule', class: 'dim c3', cell: (e) => e.schedule },
  { head: 'Last', class: 'dim c5', width: 'w-ago', cell: (e) => (e.lastAt ? <><Ago at={e.lastAt} /> ago</> : 'never') },
  { head: 'Next', class: 'c2', width: 'w-cond', cell: (e) => <Next of={e} /> },
];

/** The tab Recurring of the page Scheduled. */
export function RecurringEvents({ id }: { id: string | undefined }): JSX.Element {
  const query = { cursor: place.value.query.get('cursor') ?? undefined, limit: 50 };
  const live = useLive(`recurring ${JSON.stringify(query)}`, (signal) => ask(api.GET('/api/v1/admin/outbox/recurring-events', { params: { query }, signal })));
  const pane = id && <Details key={id} id={id} changed={live.again} />;
  if (narrow.value && pane) return pane;
  return (
    <>
      <Head tab="Recurring events" title="Recurring events" text="Each of these is written or published again and again, on its schedule." live={live}><ScheduledTabs recurring /></Head>
      <div class={`cols ${pane ? 'cols-pane-s' : ''}`}>
        <section class="sec" aria-labelledby="recurring">
          <h2 class="vh" id="recurring">All recurring events</h2>
          <Part live={live} what="the recurring events" rows={4}>{({ items, nextCursor }) => (
            <>
              {items.length === 0
                ? <State icon="clock" title="No recurring events"><p>A service declares them with Recur or SetRecurring in Go, or with mesh.recur in SQL.</p></State>
                : <Table label="Recurring events" rows={items} columns={columns} id={(e) => e.id} name={(e) => e.id} href={(e) => linkTo(e.id)} open={id} />}
              <p class="pager">
                {query.cursor && <button class="link" type="button" onClick={() => refine({})}>First</button>}
                {nextCursor && <button class="link" type="button" onClick={() => refine({ cursor: nextCursor })}>Next</button>}
              </p>
            </>
          )}</Part>
        </section>
        {pane}
      </div>
    </>
  );
}

function Next({ of }: { of: Recurring }): JSX.Element {
  if (of.paused) return <Mark shape="skipped">paused</Mark>;
  const wait = Date.parse(of.nextAt ?? '') - now.value;
  if (of.trouble === 'wrong' || of.trouble === 'late') return <Mark shape="dead">{of.trouble === 'late' && wait < 0 ? `${span(-wait)} late` : of.trouble}</Mark>;
  if (of.trouble) return <Mark shape="failed">{of.trouble}</Mark>;
  return <Mark shape="pending">{wait > 0 ? `in ${span(wait)}` : 'now'}</Mark>;
}

const afterOutage: Record<string, string> = { one: 'one event for the missed times', all: 'an event for each missed time', none: 'no event for the missed times' };
const declarers: Record<string, string> = { code: 'a running process', sql: 'SetRecurring or SQL', nobody: 'no running process' };

function Details({ id, changed }: { id: string; changed: () => void }): JSX.Element {
  const live = useLive(`recurring event ${id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/recurring-events/{id}', { params: { path: { id } }, signal })));
  const after = () => {
    live.again();
    changed();
  };
  const removed = (refused?: unknown) => {
    if (!refused) go(linkTo());
    changed();
  };
  return (
    <Pane name={id} text={live.value && <p><Next of={live.value} /></p>} back={{ href: linkTo(), word: 'Recurring events' }} live={live}>
      <Part live={live} what="this recurring event">{(e) => (
        <>
          {e.problem && <Bar kind="is-bad" shape="dead">{e.problem} To mend it, {e.advice?.replaceAll('`', '')}.</Bar>}
          <div class="btns">
            <ActButton permission="outbox:event:replay" of={[]} onClick={() => runRecurring(e, after)}>Run now…</ActButton>
            {e.paused
              ? <ActButton permission="outbox:event:replay" of={[]} onClick={() => resumeRecurring(e, after)}>Resume…</ActButton>
              : <ActButton permission="outbox:event:skip" of={[]} onClick={() => pauseRecurring(e, after)}>Pause…</ActButton>}
            <ActButton danger permission="outbox:event:skip" of={[]} not={e.declaredBy === 'code' ? 'A running process declares it. Pause it instead.' : ''} onClick={() => removeRecurring(e, removed)}>Remove…</ActButton>
          </div>
          <dl class="kv">
            <dt>Schedule</dt><dd>{e.schedule}</dd>
            {e.nextAt && <><dt>Next</dt><dd><At at={e.nextAt} /></dd></>}
            {e.lastEventId && <><dt>Last</dt><dd><a class="link" href={link('find', { id: e.lastEventId })}><At at={e.lastAt} /></a></dd></>}
            <dt>Event</dt><dd>{e.eventType} of {e.aggregateType} {e.aggregateId}</dd>
            <dt>Subscriber</dt><dd>{e.consumer ?? '(published)'}</dd>
            <dt>After an outage</dt><dd>{afterOutage[e.missed]}</dd>
            {e.skipUnsettled && <><dt>Skips</dt><dd>until the last event is handled or skipped</dd></>}
            <dt>Declared by</dt><dd>{declarers[e.declaredBy]}</dd>
          </dl>
        </>
      )}</Part>
    </Pane>
  );
}
