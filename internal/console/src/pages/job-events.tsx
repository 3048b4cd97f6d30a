import type { JSX } from 'preact';

import { api, ask, inOutbox, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { outboxOf } from '../api/outboxes';
import { Pager } from '../parts/filters';
import { Bar, Part } from '../parts/states';
import { Mark, shapeOfState } from '../parts/status';
import { type Column, Table } from '../parts/table';
import { link, place } from '../router';
import { number } from '../words';

type Item = Schemas['JobEvent'];

/** The events that a job has skipped. They stay listed when they are replayed. */
export function JobEvents({ job }: { job: Schemas['Job'] }): JSX.Element {
  const cursor = place.value.query.get('cursor') ?? undefined;
  const outbox = outboxOf(job.outbox);
  const live = useLive(`job events ${job.id} ${outbox} ${cursor ?? ''}`, (signal) => ask(api.GET('/api/v1/admin/outbox/jobs/{id}/events', {
    params: { path: { id: job.id }, query: { cursor } }, signal, ...inOutbox(outbox),
  })));
  const hrefOf = (e: Item) => link('events', e.id, { outbox });
  const columns: readonly Column<Item>[] = [
    { head: 'Type', class: 'main-cell c1', width: 'w-type', cell: (e) => <a href={hrefOf(e)}>{e.eventType ?? e.id}</a> },
    { head: 'Aggregate', class: 'dim c5', cell: (e) => e.aggregateId },
    { head: 'Subscriber', class: 'dim c3', cell: (e) => e.consumer },
    { head: 'Current state', class: 'c2', width: 'w-agg', cell: (e) => e.state && <Mark shape={shapeOfState(e.state)}>{e.state}</Mark> },
  ];
  return (
    <section class="sec" aria-labelledby="job-events">
      <div class="sec-head"><h2 id="job-events">Events</h2><span class="faint">{number(job.replayed)} skipped by this job</span></div>
      <Part live={live} what="the job’s events" rows={3}>{({ items, nextCursor, warning }) => (
        <>
          {warning && <Bar shape="failed">{warning}</Bar>}
          {items.length > 0 && <Table label="Skipped events" rows={items} columns={columns} id={(e) => e.id} name={(e) => e.eventType ?? e.id} href={hrefOf} />}
          <Pager next={nextCursor} oldestFirst>Oldest first</Pager>
        </>
      )}</Part>
    </section>
  );
}
