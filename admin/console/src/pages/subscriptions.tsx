import '../style/subs.css';

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { api, ask } from '../api/client';
import { useLive } from '../api/live';
import { OpenLink } from '../parts/beside';
import { copy } from '../parts/copy';
import { Failing } from '../parts/counts';
import { Segments } from '../parts/filters';
import { Head } from '../parts/head';
import { lookOf, oldestWait, stateWords } from '../parts/health';
import { keyOf, namesOf, useHeld } from '../parts/held';
import { Icon } from '../parts/icon';
import { displayName } from '../parts/names';
import { narrow } from '../parts/narrow';
import { Search, searched } from '../parts/search';
import { Part, State } from '../parts/states';
import { Mark } from '../parts/status';
import { type Column, Table } from '../parts/table';
import { link, place, refine } from '../router';
import { count, list, number } from '../words';
import { inTrouble, type Row, rowsOf } from './subscriptions/condition';
import { SubscriptionPane } from './subscriptions/pane';
import { useEndpointNames } from './webhooks/endpoints';

/** Who takes what, who lags, who is held up. */
export function Subscriptions({ name }: { name: string | undefined }): JSX.Element {
  const live = useLive('subscriptions', (signal) => ask(api.GET('/api/v1/admin/outbox/subscriptions', { signal })));
  const endpoints = useEndpointNames();
  const rows = rowsOf(live.value?.items ?? [], endpoints);
  const pane = name && <SubscriptionPane key={name} name={name} endpoint={endpoints.get(name)} changed={live.again} />;
  if (narrow.value && pane) return pane;
  return (
    <>
      <Head tab={name ? `${displayName(name)}, subscriptions` : 'Subscribers'} title="Subscribers" text={live.value && summary(rows)} live={live} />
      <div class={`cols ${pane ? 'cols-pane-s' : ''}`}>
        <section class="sec" aria-label="Subscribers">
          <h2 class="vh">All subscribers</h2>
          <Part live={live} what="the subscribers" rows={10}>{() => <List rows={rows} open={name} />}</Part>
        </section>
        {pane}
      </div>
    </>
  );
}

function summary(rows: readonly Row[]): string {
  if (rows.length === 0) return 'No service has subscribed yet.';
  const urgent = rows.filter((r) => r.condition.rank > 2).length;
  const others = Map.groupBy(rows.filter((r) => (r.sub.health?.level ?? 'notice') === 'notice' && r.condition.rank <= 2), (r) => lookOf(r.sub.health).word);
  const said = [...others].map(([word, { length: n }]) => `${number(n)} ${stateWords(word, n)}`);
  if (urgent > 0) said.unshift(`${number(urgent)} ${urgent === 1 ? 'needs' : 'need'} attention`);
  const well = rows.filter((r) => r.condition.shape === 'done').length;
  if (said.length === 0) return well === 1 ? 'The subscriber is healthy.' : `All ${number(well)} are healthy.`;
  return `${list(said)}. ${well > 0 ? `${number(well)} healthy.` : ''}`;
}

const tests: Record<string, (r: Row) => boolean> = { trouble: inTrouble, paused: (r) => r.sub.paused, taps: (r) => r.sub.kind === 'tap' };
const step = 50;

/** Trouble first, and of very many only the first ones: the rest is found by name. */
function List({ rows, open }: { rows: readonly Row[]; open: string | undefined }): JSX.Element {
  const query = place.value.query;
  const [show, q] = [query.get('show') ?? '', query.get('q') ?? ''];
  const [most, setMost] = useState(step);
  const found = rows.filter((r) => (tests[show]?.(r) ?? true) && named(r, searched()));
  const shown = found.slice(0, most);
  const count1 = (name: string) => <span class="faint">{number(rows.filter(tests[name] ?? Boolean).length)}</span>;
  const hrefOf = (r: Row) => link('subscriptions', r.sub.name, { show, q });
  return (
    <>
      <div class="filters filters-find" role="search">
        <Segments label="Show" choices={[
          { word: <>All {count1('')}</>, query: { show: undefined } }, { word: <>Unhealthy {count1('trouble')}</>, query: { show: 'trouble' } },
          { word: <>Paused {count1('paused')}</>, query: { show: 'paused' } }, { word: <>Taps {count1('taps')}</>, query: { show: 'taps' } },
        ]} />
        <Search label="Name or type" />
      </div>
      {shown.length > 0 && <Table label="Subscribers" rows={shown} columns={open ? columns(hrefOf).filter((c) => !['Event types', 'Processes', 'Oldest wait'].some((head) => head === c.head)) : columns(hrefOf)} id={(r) => r.sub.name} name={(r) => r.name} href={hrefOf} open={open} keys={{ y: (r) => void copy(r.sub.name, 'the name') }} />}
      {found.length > shown.length && <p class="pager"><span>{number(shown.length)} of {number(found.length)}</span><button class="link" type="button" onClick={() => setMost(most + step)}>Show more</button></p>}
      {found.length === 0 && rows.length > 0 && (
        <State icon="search" title="No matching subscribers">
          <p>{count(rows.length, 'subscriber')} in total.</p><button class="btn" type="button" onClick={() => refine({ q: undefined, show: undefined })}>Show all</button>
        </State>
      )}
      {rows.length === 0 && <State icon="subs" title="No subscribers yet"><p>A subscriber appears here when its service first starts.</p></State>}
    </>
  );
}

/** Whether name, title, a consumer or a type has the text. */
function named(r: Row, text: string): boolean {
  return !text || [r.name, r.sub.name, r.sub.title ?? '', ...r.sub.consumers, ...(r.sub.eventTypes ?? [])].some((word) => word.toLowerCase().includes(text));
}

function columns(hrefOf: (r: Row) => string): Column<Row>[] {
  return [
    { head: 'State', class: 'c3', width: 'w-cond', cell: (r) => <Mark shape={r.condition.shape}>{r.condition.word}</Mark> },
    { head: 'Name', class: 'main-cell c1', cell: (r) => <><OpenLink href={hrefOf(r)}>{r.name}</OpenLink>{r.endpoint && <Icon name="webhooks" />}<BlockedNames row={r} /></> },
    { head: 'Event types', class: 'dim', cell: (r) => types(r) },
    { head: 'Processes', class: 'num dim', width: 'w-n', cell: (r) => number(r.sub.processes ?? 0) },
    { head: 'Waiting', class: 'num c2', width: 'w-n', cell: (r) => (r.counts.waiting > 0 ? <OpenLink href={hrefOf(r)}>{number(r.counts.waiting)}<span class="unit"> waiting</span></OpenLink> : <span class="zero faint">0</span>) },
    { head: 'Failing', class: 'c5', width: 'w-failing', cell: (r) => <Failing counts={r.counts} subscription={r.sub.name} /> },
    { head: 'Oldest wait', class: 'num dim', width: 'w-con', cell: (r) => oldestWait(r.sub.health) },
  ];
}

function BlockedNames({ row: { sub, counts } }: { row: Row }): JSX.Element {
  const first = sub.blockedKeys?.[0];
  const held = useHeld(sub);
  return (
    <>
      {held[0] && <small class="blocked-names dim">{namesOf(keyOf(held[0]), held.length)} held</small>}
      {first && <small class="blocked-names dim">{namesOf(first, counts.blockedAggregates)} blocked</small>}
    </>
  );
}

/** An endpoint takes what its settings say; its process asks for all and leaves out the rest. */
export function types(r: Pick<Row, 'sub' | 'endpoint'>): string {
  const all = r.endpoint ? r.endpoint.eventTypes : (r.sub.eventTypes ?? []);
  return (r.endpoint && all.length === 0) || all.includes('*') ? `all from ${r.sub.consumers.join(', ')}` : all.join(', ');
}
