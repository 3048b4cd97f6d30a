import type { JSX } from 'preact';

import { api, ask, type Schemas } from '../api/client';
import { type Live, useLive } from '../api/live';
import { Takeaway } from '../parts/export';
import { asked, type Filter, Filters, Pager } from '../parts/filters';
import { Head } from '../parts/head';
import { Part, State } from '../parts/states';
import { Mark } from '../parts/status';
import { type Column, Table } from '../parts/table';
import { At } from '../parts/when';
import { place, refine } from '../router';
import { sentenceOf } from './audit-words';

type Entry = Schemas['AuditEntry'];

const filters: readonly Filter[] = [
  { name: 'actor', word: 'Actor' }, { name: 'target', word: 'Target' }, { name: 'outcome', word: 'Outcome', values: ['ok', 'refused', 'failed'] },
  { name: 'from', word: 'Since', kind: 'time' }, { name: 'to', word: 'Before', kind: 'time' },
];

export function Audit(): JSX.Element {
  const live = useAuditLog(50);
  return (
    <>
      <Head tab="Audit log" title="Audit log" text="Every requested change, including refused requests." live={live} />
      <Filters filters={filters} end={<Takeaway listings={[{ word: 'Audit log', path: 'audit', filters: asked(filters) }]} />} />
      <AuditLog live={live} />
    </>
  );
}

const columns: readonly Column<Entry>[] = [
  { head: 'Time', width: 'w-type', class: 'dim c2', cell: (e) => <At at={e.at} /> },
  { head: 'Action', class: 'c1 wraps', cell: (e) => sentenceOf(e) },
  { head: 'Outcome', width: 'w-agg', class: 'c3', cell: (e) => (e.outcome === 'ok' ? <Mark shape="done">ok</Mark> : <Mark shape="dead">{e.outcome}</Mark>) },
  { head: 'Source', width: 'w-agg', class: 'dim mono', cell: (e) => e.remote },
];

/** Who did what, as far as the address asks for it. */
export function useAuditLog(limit: number): Live<Schemas['AuditPage']> {
  const cursor = place.value.query.get('cursor');
  const query = () => ({ limit, ...asked(filters), ...(cursor ? { cursor } : {}) });
  // The key is the address, since a relative time changes with each render.
  return useLive(`audit ${limit} ${place.value.query.toString()}`, (signal) => ask(api.GET('/api/v1/admin/outbox/audit', { params: { query: query() }, signal })), {
    newer: (shown, fresh) => fresh.items.filter((e) => e.seq > (shown.items[0]?.seq ?? 0)).length,
  });
}

export function AuditLog({ live }: { live: Live<Schemas['AuditPage']> }): JSX.Element | null {
  return (
    <Part live={live} what="the audit log">{({ items, nextCursor }) => items.length === 0
      ? <State icon="person" title={nextCursor ? 'No matches among the entries searched so far' : 'No matching entries'}>
          {nextCursor && <button class="btn" type="button" onClick={() => refine({ cursor: nextCursor })}>Search older entries</button>}
        </State>
      : <><Table label="Audit log" rows={items} columns={columns} id={(e) => String(e.seq)} name={(e) => e.action} /><Pager next={nextCursor}>Newest first</Pager></>}
    </Part>
  );
}
