import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';

import { close, Dialog, show } from '../frame/dialog';
import { useKeys } from '../keys';
import { place, refine } from '../router';
import { clock, hour, now, zone } from '../time';
import { Icon } from './icon';
import { State } from './states';

/** A filter of a list. Its name is that of the API's parameter, and of the address's. */
export interface Filter {
  name: string;
  word: string;
  kind?: 'text' | 'time' | 'search';
  /** Values that exist, to choose from while one types. */
  values?: readonly string[];
  /** May be repeated. */
  several?: boolean;
  /** Offered behind More only. */
  rare?: boolean;
  /** Not offered, but shown if an address has it. */
  hidden?: boolean;
  /** How a value is shown. */
  show?: (value: string) => string;
}

export const errorTextFilter: Filter = { name: 'errorText', word: 'Error text', kind: 'search' };
export const tenantFilter: Filter = { name: 'tenant', word: 'Tenant' };
export const variantFilter: Filter = { name: 'variant', word: 'Variant', several: true, rare: true };

/** What an address asks for: the values of these filters, as the API takes them. */
export function asked(filters: readonly Filter[]): Record<string, string | string[]> {
  const out: Record<string, string | string[]> = {};
  for (const f of filters) {
    const values = place.value.query.getAll(f.name).filter(Boolean).map((v) => (f.kind === 'time' ? fixedTime(v) : v));
    if (values.length > 0) out[f.name] = f.several ? values : (values[0] ?? '');
  }
  return out;
}

/** "1h" is an hour ago, whenever the address is opened; anything else is a time of its own. */
export function fixedTime(value: string): string {
  const m = /^(\d+)([mhd])$/.exec(value);
  if (!m) return value;
  const unit = { m: hour / 60, h: hour, d: 24 * hour }[m[2] as 'm' | 'h' | 'd'];
  return new Date(now.peek() - Number(m[1]) * unit).toISOString();
}

function shown(f: Filter, value: string): string {
  if (f.show) return f.show(value);
  if (f.kind !== 'time') return value;
  const m = /^(\d+)([mhd])$/.exec(value);
  return m ? `last ${m[1] ?? ''} ${{ m: 'min', h: 'h', d: 'days' }[m[2] as 'm' | 'h' | 'd']}` : clock(value);
}

export function Filters({ filters, children, end }: { filters: readonly Filter[]; children?: ComponentChildren; end?: ComponentChildren }): JSX.Element {
  const query = place.value.query;
  const edit = (f: Filter) => show(<FilterDialog filter={f} />);
  const offered = filters.filter((f) => !f.hidden);
  const choose = () => show(<ChooseFilter filters={offered} />);
  useKeys({ f: choose });
  return (
    <div class="filters" role="search">
      {children}
      {filters.filter((f) => query.has(f.name)).map((f) => (
        <span class="chip" key={f.name}>
          <span>{f.word}</span>
          <button type="button" title="Edit filter" onClick={() => edit(f)}>{query.getAll(f.name).map((v) => shown(f, v)).join(', ')}</button>
          <button type="button" aria-label={`Remove ${f.word} filter`} onClick={() => refine({ [f.name]: undefined })}><Icon name="x" /></button>
        </span>
      ))}
      {offered.filter((f) => !query.has(f.name) && !f.rare).map((f) => (
        <button class="chip chip-add" type="button" key={f.name} onClick={() => edit(f)}><Icon name="plus" />{f.word}</button>
      ))}
      {filters.some((f) => f.rare) && <button class="chip chip-add" type="button" aria-label="More filters" onClick={choose}><Icon name="more" /></button>}
      {end && <span class="end faint">{end}</span>}
    </div>
  );
}

function ChooseFilter({ filters }: { filters: readonly Filter[] }): JSX.Element {
  return (
    <Dialog title="Filter by" foot={<button class="btn" type="button" onClick={close}>Cancel</button>}>
      <div class="btns">{filters.map((f, i) => <button key={f.name} class="btn" type="button" {...(i === 0 ? { 'data-first': true } : {})} onClick={() => show(<FilterDialog filter={f} />)}>{f.word}</button>)}</div>
    </Dialog>
  );
}

const recent = [['15m', 'Last 15 min'], ['1h', 'Last hour'], ['1d', 'Last 24 hours'], ['7d', 'Last 7 days']] as const;

/** Reads ISO 8601, a date, or a time as psql prints it. Without an offset, it is in the zone that the console shows. */
function typedTime(text: string): number {
  const m = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d[:.\d]*) ?(?:(Z|UTC)|([+-]\d\d):?(\d\d)?)?)?$/.exec(text);
  if (!m) return NaN;
  const [, date = '', time = '00:00', utc, hours, minutes = '00'] = m;
  if (hours) return Date.parse(`${date}T${time}${hours}:${minutes}`);
  return Date.parse(`${date}T${time}${utc || zone.peek() === 'utc' ? 'Z' : ''}`);
}

function FilterDialog({ filter }: { filter: Filter }): JSX.Element {
  const [text, setText] = useState(place.peek().query.getAll(filter.name).join(', '));
  const put = (value: string) => {
    const values = filter.several ? value.split(/[,\s]+/).filter(Boolean) : value.trim();
    refine({ [filter.name]: values });
    close();
  };
  const time = filter.kind === 'time';
  const send = () => {
    const at = time ? typedTime(text.trim()) : 0;
    if (time && !/^\d+[mhd]$/.test(text) && Number.isNaN(at)) return;
    put(time && !/^\d+[mhd]$/.test(text) ? new Date(at).toISOString() : text);
  };
  return (
    <Dialog
      title={filter.word} onSubmit={send}
      foot={<><button class="btn" type="button" onClick={close}>Cancel</button><button class="btn btn-main">Apply</button></>}
    >
      {time && <div class="btns">{recent.map(([value, word]) => <button key={value} class="btn" type="button" onClick={() => put(value)}>{word}</button>)}</div>}
      <div class="field">
        <label for="filter-value">{time ? `Time (${zone.value === 'utc' ? 'UTC' : 'local time'})` : filter.kind === 'search' ? 'Contains (case-insensitive)' : filter.several ? 'One or more values, comma-separated' : 'Exact value'}</label>
        <input class="input" id="filter-value" data-first autocomplete="off" spellcheck={false} value={text} list="filter-values" placeholder={time ? '2026-12-20 02:41' : ''} onInput={(e) => setText(e.currentTarget.value)} />
        <datalist id="filter-values">{filter.values?.map((v) => <option key={v} value={v} label={filter.show?.(v)} />)}</datalist>
      </div>
    </Dialog>
  );
}

interface Choice { word: ComponentChildren; query: Record<string, string | undefined> }

/** Filters that exclude one another, as buttons in a row. */
export function Segments({ label, choices }: { label: string; choices: readonly Choice[] }): JSX.Element {
  const query = place.value.query;
  const names = new Set(choices.flatMap((c) => Object.keys(c.query)));
  const on = (c: Choice) => [...names].every((n) => (query.get(n) ?? undefined) === c.query[n]);
  return (
    <div class="seg" role="group" aria-label={label}>
      {choices.map((c, i) => (
        <button key={i} type="button" aria-pressed={on(c)} onClick={() => refine({ ...Object.fromEntries([...names].map((n) => [n, undefined])), ...c.query })}>{c.word}</button>
      ))}
    </div>
  );
}

/** Stands for an empty page that is not the last. */
export function NoMatchYet({ next }: { next: string }): JSX.Element {
  return <State icon="search" title="No matches in the records searched so far"><button class="btn" type="button" onClick={() => refine({ cursor: next })}>Search further</button></State>;
}

const newerOf = new Map<string, string>();

/** Pages by cursor: Older and Newer, without numbers. */
export function Pager({ next, oldestFirst, children }: { next: string | undefined; oldestFirst?: boolean; children?: ComponentChildren }): JSX.Element {
  const cursor = place.value.query.get('cursor');
  const older = () => {
    if (!next) return;
    newerOf.set(next, cursor ?? '');
    refine({ cursor: next });
  };
  const newer = () => cursor && refine({ cursor: newerOf.get(cursor) || undefined });
  useKeys({ ']': older, '[': newer });
  return (
    <p class="pager">
      <span>{children}</span>
      <span class="end btns">
        {cursor && <button class="link" type="button" onClick={newer}>{oldestFirst ? 'Older' : 'Newer'}</button>}
        {next && <button class="link" type="button" onClick={older}>{oldestFirst ? 'Newer' : 'Older'}</button>}
      </span>
    </p>
  );
}
