import type { JSX } from 'preact';

import { api, ask, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { Pager } from '../parts/filters';
import { Part } from '../parts/states';
import { Mark } from '../parts/status';
import { type Column, Table } from '../parts/table';
import { link, place } from '../router';
import { gist, number } from '../words';

type Item = Schemas['FailedAgain'];

const idOf = (i: Item) => i.eventId ?? i.commandId ?? '';
const hrefOf = (i: Item) => link(i.commandId ? 'commands' : 'events', idOf(i));

function StateNow({ item }: { item: Item }): JSX.Element | null {
  switch (item.status) {
    case undefined: return null;
    case 'failed': return item.exhausted ? <Mark shape="dead">exhausted</Mark> : <Mark shape="failed">retrying</Mark>;
    case 'dispatched': case 'succeeded': return <Mark shape="done">handled</Mark>;
    case 'skipped': return <Mark shape="skipped">skipped</Mark>;
    default: return <Mark shape="pending">waiting</Mark>;
  }
}

const columns: readonly Column<Item>[] = [
  { head: 'Type', class: 'main-cell c1', width: 'w-type', cell: (i) => <a href={hrefOf(i)}>{i.type ?? idOf(i)}</a> },
  { head: 'Aggregate', class: 'dim c5', width: 'w-agg', cell: (i) => i.aggregateId },
  { head: 'Current state', class: 'c2', width: 'w-agg', cell: (i) => <StateNow item={i} /> },
  { head: 'Last error', class: 'dim c3', cell: (i) => <span title={i.errorMessage}>{gist(i.errorMessage)}</span> },
];

/** What failed after a job replayed it. Entries stay when they are handled later. */
export function FailedAgain({ job, total }: { job: string; total: number }): JSX.Element {
  const cursor = place.value.query.get('cursor') ?? undefined;
  const live = useLive(`failed again ${job} ${cursor ?? ''}`, (signal) => ask(api.GET('/api/v1/admin/outbox/jobs/{id}/failed-again', { params: { path: { id: job }, query: { cursor } }, signal })));
  return (
    <section class="sec" aria-labelledby="failed-again">
      <div class="sec-head"><h2 id="failed-again">Failed again</h2><span class="faint">{number(total)} failed after this replay</span></div>
      <Part live={live} what="the repeated failures" rows={3}>{({ items, nextCursor }) => (
        <>
          <Table label="Failed again" rows={items} columns={columns} id={(i) => `${i.subscription ?? ''} ${idOf(i)}`} name={(i) => i.type ?? idOf(i)} href={hrefOf} />
          <Pager next={nextCursor} />
        </>
      )}</Part>
    </section>
  );
}
