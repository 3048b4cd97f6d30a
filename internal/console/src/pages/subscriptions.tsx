import '../style/subs.css';

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { api, ask } from '../api/client';
import { useLive } from '../api/live';
import { inScope } from '../api/outboxes';
import { OpenLink } from '../parts/beside';
import { copy } from '../parts/copy';
import { Count, Failing, NotCopied } from '../parts/counts';
import { Segments } from '../parts/filters';
import { Head } from '../parts/head';
import { lookOf, oldestWait, stateWords } from '../parts/health';
import { keyOf, namesOf, useHeld } from '../parts/held';
import { Icon } from '../parts/icon';
import { displayName } from '../parts/names';
import { narrow } from '../parts/narrow';
import { OnlyOne, Unanswered } from '../parts/outboxes';
import { Search, searched } from '../parts/search';
import { Part, State } from '../parts/states';
import { Mark } from '../parts/status';
import { type Column, Table } from '../parts/table';
import { link, place, refine } from '../router';
import { count, list, number } from '../words';
import { inTrouble, type Row, rowsOf } from './subscriptions/condition';
import { SubscriptionPane } from './subscriptions/pane';
import { isStopped, type Service, ServiceHead, useServices } from './subscriptions/service';
import { useEndpointNames } from './webhooks/endpoints';

type Services = ReadonlyMap<string, Service>;

/** Which service takes what, who lags, and which handler hangs. */
export function Subscriptions({ name }: { name: string | undefined }): JSX.Element {
  const live = useLive('subscriptions', (signal) => ask(api.GET('/api/v1/admin/outbox/subscriptions', { signal, ...inScope() })));
  const services = useServices();
  const endpoints = useEndpointNames();
  const rows = rowsOf(live.value?.items ?? [], endpoints);
  const pane = name && <SubscriptionPane key={name} name={name} endpoint={endpoints.get(name)} changed={live.again} />;
  if (narrow.value && pane) return pane;
  return (
    <>
      <Head tab={name ? `${displayName(name)}, subscriptions` : 'Subscribers'} title="Subscribers" text={live.value && summary(rows, services)} live={live} />
      <OnlyOne />
      <Unanswered of={live.value?.asked} brief />
      <div class={`cols ${pane ? 'cols-pane-s' : ''}`}>
        <section class="sec" aria-label="Subscribers">
          <h2 class="vh">All subscribers</h2>
          <Part live={live} what="the subscribers" rows={10}>{() => <List rows={rows} services={services} open={name} />}</Part>
        </section>
        {pane}
      </div>
    </>
  );
}

/** A stopped service is named once, in place of its subscribers. */
function summary(rows: readonly Row[], services: Services): string {
  if (rows.length === 0) return 'No service has subscribed yet.';
  const stopped = [...services.values()].filter(isStopped).map((s) => s.name);
  if (stopped.length === 0) return verdicts(rows);
  const down = stopped.length === 1 ? `The service ${list(stopped)} is not running.` : `${stopped.length > 3 ? count(stopped.length, 'service') : `The services ${list(stopped)}`} are not running.`;
  const others = rows.filter((r) => !stopped.includes(r.service));
  return others.some((r) => r.condition.rank > 0) ? `${down} Of the other subscribers, ${verdicts(others)}` : down;
}

function verdicts(rows: readonly Row[]): string {
  const urgent = rows.filter((r) => r.condition.rank > 2).length;
  const others = Map.groupBy(rows.filter((r) => (r.sub.health?.level ?? 'notice') === 'notice' && r.condition.rank <= 2), (r) => lookOf(r.sub.health).word);
  const said = [...others].map(([word, { length: n }]) => `${number(n)} ${stateWords(word, n)}`);
  if (urgent > 0) said.unshift(`${number(urgent)} ${urgent === 1 ? 'needs' : 'need'} attention`);
  const well = rows.filter((r) => r.condition.shape === 'done').length;
  if (said.length === 0) return well === 1 ? 'The subscriber is healthy.' : `All ${number(well)} are healthy.`;
  return `${list(said)}. ${well > 0 ? `${number(well)} healthy.` : ''}`;
}

const tests: Record<string, (r: Row) => boolean> = { trouble: inTrouble, paused: (r) => r.sub.paused };
const step = 50;

/** Trouble first, and of very many only the first ones: the rest is found by name. */
function List({ rows: all, services, open }: { rows: readonly Row[]; services: Services; open: string | undefined }): JSX.Element {
  const query = place.value.query;
  const [show, q, service] = [query.get('show') ?? '', query.get('q') ?? '', query.get('service') ?? ''];
  const rows = service ? all.filter((r) => r.service === service) : all;
  const [most, setMost] = useState(step);
  const found = rows.filter((r) => (tests[show]?.(r) ?? true) && named(r, searched()));
  const shown = found.slice(0, most);
  const count1 = (name: string) => <span class="faint">{number(rows.filter(tests[name] ?? Boolean).length)}</span>;
  const hrefOf = (r: Row) => link('subscriptions', r.sub.name, { show, q, service });
  const openService = all.find((r) => r.sub.name === open)?.service;
  const head = (name: string) => <ServiceHead key={name} name={name} service={services.get(name)} whole={name === service} withoutRemedy={name === openService} />;
  const grouped = all.some((r) => r.service);
  // As during a deployment that renames a service: the subscribers belong to the new name, while processes of the old one still run.
  const bare = [...services.keys()].filter((name) => name && !show && !q && (!service || name === service) && !all.some((r) => r.service === name));
  return (
    <>
      <div class="filters filters-find" role="search">
        <Segments label="Show" choices={[
          { word: <>All {count1('')}</>, query: { show: undefined } }, { word: <>Unhealthy {count1('trouble')}</>, query: { show: 'trouble' } },
          { word: <>Paused {count1('paused')}</>, query: { show: 'paused' } },
        ]} />
        <Search label="Name, service or type" />
        {service && <span class="chip"><span>Service {service}</span><button type="button" aria-label="Remove Service filter" onClick={() => refine({ service: undefined })}><Icon name="x" /></button></span>}
      </div>
      {shown.length > 0 && (
        <Table
          label="Subscribers" rows={shown} columns={columns(hrefOf).filter((c) => !open || !c.wide)} id={(r) => r.sub.name} name={(r) => r.name} href={hrefOf} open={open}
          heading={(r, before) => grouped && r.service !== before?.service && head(r.service)} keys={{ y: (r) => void copy(r.sub.name, 'the name') }}
        />
      )}
      {found.length > shown.length && <p class="pager"><span>{number(shown.length)} of {number(found.length)}</span><button class="link" type="button" onClick={() => setMost(most + step)}>Show more</button></p>}
      {found.length === shown.length && bare.map(head)}
      {found.length === 0 && bare.length === 0 && all.length > 0 && (
        <State icon="search" title="No matching subscribers">
          <p>{count(all.length, 'subscriber')} in total.</p><button class="btn" type="button" onClick={() => refine({ q: undefined, show: undefined, service: undefined })}>Show all</button>
        </State>
      )}
      {all.length === 0 && <State icon="subs" title="No subscribers yet"><p>A subscriber appears here when its service first starts.</p></State>}
    </>
  );
}

/** Whether name, title, service, a consumer or a type has the text. */
function named(r: Row, text: string): boolean {
  return !text || [r.name, r.sub.name, r.service, r.sub.title ?? '', ...r.sub.consumers, ...(r.sub.eventTypes ?? [])].some((word) => word.toLowerCase().includes(text));
}

/** Wide columns make room for the pane. */
function columns(hrefOf: (r: Row) => string): (Column<Row> & { wide?: boolean })[] {
  return [
    { head: 'State', class: 'c3', width: 'w-cond', cell: (r) => <Mark shape={r.condition.shape}>{r.condition.word}</Mark> },
    { head: 'Name', class: 'main-cell c1', cell: (r) => <><OpenLink href={hrefOf(r)}>{r.name}</OpenLink>{r.endpoint && <Icon name="webhooks" />}<BlockedNames row={r} /></> },
    { head: 'Event types', class: 'dim', wide: true, cell: (r) => types(r) },
    { head: 'Waiting', class: 'num c2', width: 'w-cond', cell: (r) => <><Count of={r.counts} state="waiting" word="on a phone" /><NotCopied of={r.counts} /></> },
    { head: 'Running', class: 'num', width: 'w-n', wide: true, cell: (r) => <Count of={r.counts} state="running" /> },
    { head: 'Failing', class: 'c5', width: 'w-failing', cell: (r) => <Failing counts={r.counts} /> },
    { head: 'Oldest wait', class: 'num dim', width: 'w-con', wide: true, cell: (r) => r.counts.waiting > 0 && oldestWait(r.sub.health) },
  ];
}

/** The aggregates whose later events wait behind one that has failed. */
function BlockedNames({ row: { sub } }: { row: Row }): JSX.Element | null {
  const held = useHeld(sub);
  const first = held[0] ? keyOf(held[0]) : sub.blockedKeys?.[0];
  const total = held.length + (sub.counts?.blockedAggregates ?? 0);
  return first ? <small class="blocked-names dim">{namesOf(first, total)} {total > 1 ? 'wait' : 'waits'} behind a failure</small> : null;
}

/** An endpoint takes what its settings say; its process asks for all and leaves out the rest. */
export function types(r: Pick<Row, 'sub' | 'endpoint'>): string {
  const all = r.endpoint ? r.endpoint.eventTypes : (r.sub.eventTypes ?? []);
  return (r.endpoint && all.length === 0) || all.includes('*') ? `all from ${r.sub.consumers.join(', ')}` : all.join(', ');
}
