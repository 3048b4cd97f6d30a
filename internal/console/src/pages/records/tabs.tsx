import type { JSX } from 'preact';

import { api, ask, inOutbox, type Schemas } from '../../api/client';
import { type Live, useLive } from '../../api/live';
import { figure, postponedApart } from '../../parts/counts';
import { asked } from '../../parts/filters';
import { Sign } from '../../parts/icon';
import { Bar } from '../../parts/states';
import { shapeOfState } from '../../parts/status';
import { link, place } from '../../router';
import { may } from '../../session';
import { second } from '../../time';
import { capital, number } from '../../words';
import type { Kind, Query } from './kind';

type Counts = Schemas['EventCounts'];

const states = ['scheduled', 'waiting', 'postponed', 'running', 'retrying', 'exhausted', 'skipped', 'handled'] as const;

/** A tab takes the place of these filters. */
const replaced = ['status', 'exhausted'];

export function chosenState(): string {
  return place.value.query.get('state') ?? '';
}

/** Whether the events of a tab can be sorted by their latest failure. */
export function hasFailed(state: string): boolean {
  return ['retrying', 'exhausted', 'skipped'].includes(state);
}

/** The counts of the tabs, under the other filters of the address. Commands have none. */
export function useTabCounts(kind: Kind): Live<Counts | null> {
  const filters = kind.filters.filter((f) => !replaced.includes(f.name));
  const { query: address, all } = place.value;
  return useLive(`counts ${kind.path} ${JSON.stringify(filters.map((f) => address.getAll(f.name)))}`, async (signal) => (
    kind.noun === 'event' ? ask(api.GET('/api/v1/admin/outbox/event-counts', { params: { query: asked(filters) }, signal, ...(all && inOutbox('*')) })) : null
  ), { every: (counts) => (!counts ? 0 : counts.atLeast?.length ? 15 * second : 5 * second) });
}

/** The chosen tab as a filter of the API. */
export function tabFilter(): Query {
  const state = chosenState();
  if (!state) return {};
  if (state === 'postponed') return { state: 'retrying', planned: 'true' };
  return state === 'retrying' ? { state, planned: 'false' } : { state };
}

/** The states of events, each with the length of its list. */
export function Tabs({ counts }: { counts: Live<Counts | null> }): JSX.Element {
  const { query, all } = place.value;
  const c = counts.value && postponedApart(counts.value);
  const narrowed = replaced.some((name) => query.has(name)) || query.has('sort');
  const current = chosenState() || (query.get('exhausted') === 'true' ? 'exhausted' : narrowed ? undefined : '');
  const tab = (state: string, text: string | undefined, word: JSX.Element) => {
    const kept = [...new Set(query.keys())].filter((name) => name !== 'cursor' && !replaced.includes(name) && (name !== 'sort' || hasFailed(state)));
    const to = link('events', { outbox: all ? '*' : undefined }, Object.fromEntries(kept.map((name) => [name, query.getAll(name)])), { state });
    return <a key={state} href={to} aria-current={state === current ? 'true' : undefined}>{word} <b>{text}</b></a>;
  };
  const hasTab = (state: string) => state !== 'postponed' || !!c?.postponed || current === state;
  const due = states.filter((state) => state !== 'scheduled');
  const total = c ? number(due.reduce((n, state) => n + (c[state] ?? 0), 0)) + (due.some((state) => c.atLeast?.includes(state)) ? '+' : '') : undefined;
  return (
    <nav class="seg tabs" aria-label="State">
      {tab('', total, <span title="All events that are due. Scheduled events have only their own tab.">All</span>)}
      {states.filter(hasTab).map((state) => (
        tab(state, c ? figure(c, state) : undefined, <span class="st"><Sign shape={shapeOfState(state)} />{capital(state)}</span>)
      ))}
    </nav>
  );
}

/** Names the events that wait too, but that no tab can list. */
export function WithoutCopy({ counts }: { counts: Counts | null | undefined }): JSX.Element | null {
  if (!counts?.withoutCopy || !['', 'waiting'].includes(chosenState())) return null;
  const { query, all } = place.value;
  const published = link('published', { outbox: all ? '*' : undefined, eventType: query.get('eventType') ?? undefined, tenant: query.get('tenant') ?? undefined });
  return (
    <Bar kind="is-info" shape="pending">
      {figure(counts, 'withoutCopy')} more {counts.withoutCopy === 1 ? 'is' : 'are'} waiting, but not listed. A {may('outbox:event:view') ? <a class="link" href={published}>published event</a> : 'published event'} appears here once the relay has copied it for its subscriber.
    </Bar>
  );
}
