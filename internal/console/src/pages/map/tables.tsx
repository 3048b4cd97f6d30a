import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { other } from '../../api/outboxes';
import { Mark } from '../../parts/status';
import { type Column, Table } from '../../parts/table';
import { Ago } from '../../parts/when';
import { link } from '../../router';
import { may } from '../../session';
import { count, number } from '../../words';
import {
  type Condition, conditionOfHandler, conditionOfType, conditionsOfServices, distinct, failing, fine, flagsOf, type Handler, type MapType, rate, type Service, serviceLink, typeLink, typeName,
} from './model';

const step = 50;

function Paged<T>({ label, rows, columns, id, href }: { label: string; rows: readonly T[]; columns: readonly Column<T>[]; id: (row: T) => string; href: (row: T) => string }): JSX.Element {
  const [most, setMost] = useState(step);
  return (
    <>
      <Table label={label} rows={rows.slice(0, most)} columns={columns} id={id} name={id} href={href} />
      {rows.length > most && <p class="pager"><span>{number(most)} of {number(rows.length)}</span><button class="link" type="button" onClick={() => setMost(most + 2 * step)}>Show more</button></p>}
    </>
  );
}

function few(names: readonly string[]): string {
  const all = distinct(names);
  return all.length > 3 ? count(all.length, 'service') : all.join(', ');
}

function perMinute(n: number, unit = '/min'): JSX.Element {
  return n > 0 ? <>{rate(n)}<span class="unit">{unit}</span></> : <span class="zero faint">0</span>;
}

function mark(c: Condition): JSX.Element {
  return <Mark shape={c.shape}>{c.word}</Mark>;
}

const serviceColumns: readonly Column<Service & { condition: Condition }>[] = [
  { head: 'Service', class: 'main-cell c1', width: 'w-name', cell: (s) => <a href={serviceLink(s.name)}>{s.name}</a> },
  { head: 'State', class: 'c2', width: 'w-of', cell: (s) => s.condition.rank > 0 && mark(s.condition) },
  { head: 'Flags', class: 'dim c4', cell: flagsOf },
  { head: 'Sends to', class: 'dim', cell: (s) => few(s.sendsTo) },
  { head: 'Types out', class: 'num dim', width: 'w-n', cell: (s) => s.writes > 0 && number(s.writes) },
  { head: 'Out/min', class: 'num c3', width: 'w-n', cell: (s) => s.writes > 0 && perMinute(s.outPerMinute, '/min out') },
  { head: 'Types in', class: 'num dim', width: 'w-n', cell: (s) => s.handles > 0 && number(s.handles) },
  { head: 'In/min', class: 'num c5', width: 'w-n', cell: (s) => s.handles > 0 && perMinute(s.inPerMinute, '/min in') },
];

export function Services({ services, types }: { services: Service[]; types: MapType[] }): JSX.Element {
  const conditions = conditionsOfServices({ services, types });
  const rows = services.map((s) => ({ ...s, condition: conditions.get(s.name) ?? fine })).sort((a, b) => b.condition.rank - a.condition.rank);
  return <Paged label="Services" rows={rows} columns={serviceColumns} id={(s) => s.name} href={(s) => serviceLink(s.name)} />;
}

const typeColumns: readonly Column<MapType>[] = [
  { head: 'State', class: 'c3', width: 'w-name', cell: (t) => mark(conditionOfType(t)) },
  { head: 'Type', class: 'main-cell c1', cell: (t) => <a href={typeLink(t.eventType)}>{typeName(t)}</a> },
  { head: 'From', class: 'dim c5', cell: (t) => few(t.writers.map((w) => w.service)) },
  { head: 'Handled by', class: 'dim c4', cell: (t) => few(t.handlers.filter((h) => h.state !== 'missing').map((h) => h.service)) },
  { head: 'Per min', class: 'num c2', width: 'w-n', cell: (t) => perMinute(t.perMinute) },
  { head: 'Last event', class: 'num dim', width: 'w-con', cell: (t) => <Ago at={t.lastAt} /> },
];

export function Types({ label, types }: { label: string; types: readonly MapType[] }): JSX.Element {
  const rows = types.map((t) => ({ t, rank: conditionOfType(t).rank })).sort((a, b) => b.rank - a.rank).map((r) => r.t);
  return <Paged label={label} rows={rows} columns={typeColumns} id={(t) => t.eventType} href={(t) => typeLink(t.eventType)} />;
}

export interface HandlerRow { type: MapType; handler: Handler }

function state({ type, handler: h }: HandlerRow): JSX.Element {
  const shown = mark(conditionOfHandler(h));
  if (failing(h) === 0 || !may('outbox:event:view')) return shown;
  const [first, second] = h.from.filter((input) => failing(input) > 0);
  const outbox = second ? undefined : other(first?.service);
  return <a href={link('failures', { consumer: h.consumer, eventType: type.eventType, handler: h.subscription, ...(outbox && { outbox }) })} title={count(failing(h), 'failing event')}>{shown}</a>;
}

function subscription({ handler: h }: HandlerRow): JSX.Element {
  const detail = h.kind === 'tap' ? `tap of ${h.consumer}` : h.consumer !== h.subscription && `for ${h.consumer}`;
  return <><a href={h.subscription ? link('subscriptions', h.subscription) : link('webhooks')}>{h.subscription ?? h.service}</a> {detail && <span class="faint">{detail}</span>}</>;
}

const handlerColumns: readonly Column<HandlerRow>[] = [
  { head: 'State', class: 'c3', width: 'w-name', cell: state },
  { head: 'Type', class: 'main-cell c1', cell: (r) => <a href={typeLink(r.type.eventType)}>{typeName(r.type)}</a> },
  { head: 'From', class: 'dim c5', cell: (r) => few(r.handler.from.map((input) => input.service)) },
  { head: 'Subscriber', class: 'c4', cell: subscription },
  { head: 'Per min', class: 'num c2', width: 'w-n', cell: (r) => perMinute(r.handler.perMinute) },
  { head: 'Last event', class: 'num dim', width: 'w-con', cell: (r) => <Ago at={r.handler.lastAt} /> },
];

const serviceColumn: Column<HandlerRow> = { head: 'Service', class: 'main-cell c1', cell: (r) => <a href={serviceLink(r.handler.service)}>{r.handler.service}</a> };

/** Handlers by their types, or by their services if all have the same type. */
export function Handlers({ label, rows, ofOneType }: { label: string; rows: readonly HandlerRow[]; ofOneType?: boolean }): JSX.Element {
  return (
    <Paged
      label={label} rows={rows.toSorted((a, b) => conditionOfHandler(b.handler).rank - conditionOfHandler(a.handler).rank)}
      columns={ofOneType ? handlerColumns.with(1, serviceColumn) : handlerColumns}
      id={(r) => `${r.type.eventType} for ${r.handler.consumer} at ${r.handler.subscription ?? r.handler.service}`}
      href={(r) => (ofOneType ? serviceLink(r.handler.service) : typeLink(r.type.eventType))}
    />
  );
}

export function handlerRows(types: readonly MapType[], keep: (h: Handler) => boolean): HandlerRow[] {
  return types.flatMap((type) => type.handlers.filter(keep).map((handler) => ({ type, handler })));
}
