import { Fragment, type JSX } from 'preact';

import type { Schemas } from '../api/client';
import { wholeMesh } from '../api/outboxes';
import { link, type Query } from '../router';
import { maySome, mayFor } from '../session';
import { capital, number } from '../words';
import { Sign } from './icon';

type States = Schemas['EventCounts'];

const counted = ['waiting', 'running', 'retrying', 'exhausted', 'skipped'] as const;

type State = (typeof counted)[number] | 'postponed';

/** Events by state, and the lists that have exactly these events. */
export interface Counts extends Record<State | 'withoutCopy', number> {
  atLeast?: readonly string[] | undefined;
  /** A server has not answered, so a count of 0 says nothing. */
  incomplete?: boolean | undefined;
  listOf?: (state: State) => string | undefined;
}

export const noCounts: Counts = { waiting: 0, running: 0, postponed: 0, retrying: 0, exhausted: 0, skipped: 0, withoutCopy: 0 };

/** The API counts postponed events as retrying. They have not failed, so pages show them apart. */
export function postponedApart<T extends { retrying: number; planned?: number }>(counts: T): T & { postponed: number } {
  const postponed = counts.planned ?? 0;
  return { ...counts, retrying: counts.retrying - postponed, postponed };
}

/** The most values that the API takes for one filter. */
const mostConsumers = 100;

/** The list of events in the outboxes that counts cover. */
export function eventsLink(filters: Query): string {
  return link('events', { outbox: wholeMesh.value ? '*' : undefined }, filters);
}

/** Counts of the events of some consumers, or of all. */
export function listed(states: States, consumer?: readonly string[]): Counts {
  const possible = (consumer ? mayFor('outbox:event:view', consumer) : maySome('outbox:event:view')) && (consumer?.length ?? 0) <= mostConsumers;
  return { ...postponedApart(states), listOf: (state) => (possible ? eventsLink({ state, consumer }) : undefined) };
}

/** Counts of events that have no rows. Failures lists those that failed at one subscription. */
export function unlisted(counts: Schemas['Counts'] | States | undefined, handler?: string): Counts {
  const listOf = (show: State) => (handler && show !== 'waiting' && show !== 'running' ? link('failures', { handler, show }) : undefined);
  return { ...noCounts, ...(counts ? postponedApart(counts) : { incomplete: true }), listOf };
}

export function countsOf({ name: own, withheld, consumers, states, counts }: Schemas['Subscription']): Counts {
  const name = withheld ? undefined : own; // another team's failures have no list
  if (!states?.listed) return unlisted(states ?? counts, name);
  if (!states.atLeast?.includes('scheduled')) return listed(states, consumers);
  // Only an outbox that did not answer marks a state that was never counted. NATS still knows most of its events.
  const most = (state: Exclude<State, 'running' | 'postponed'>) => Math.max(states[state], counts?.[state] ?? 0);
  return unlisted({ ...states, atLeast: [], waiting: most('waiting'), retrying: most('retrying'), exhausted: most('exhausted'), skipped: most('skipped') }, name);
}

/** The sum has no lists. */
export function sumOf(all: readonly Counts[]): Counts {
  const sum = { ...noCounts, atLeast: all.flatMap((c) => c.atLeast ?? []), incomplete: all.some((c) => c.incomplete) };
  for (const c of all) for (const state of [...counted, 'postponed', 'withoutCopy'] as const) sum[state] += c[state];
  return sum;
}

/** "1,284", or "100,000+" where counting stopped, or "?". */
export function figure<S extends string>(counts: Partial<Record<NoInfer<S>, number>> & Pick<Counts, 'atLeast' | 'incomplete'>, state: S): string {
  if (counts.incomplete && !counts[state]) return '?';
  return number(counts[state] ?? 0) + (counts.atLeast?.includes(state) ? '+' : '');
}

/** One count, as a link if it has a list. word says the state too: always, or where a phone shows no heads of columns. */
export function Count({ of, state, word, quiet }: { of: Counts; state: State; word?: 'always' | 'on a phone'; quiet?: boolean }): JSX.Element {
  if (of[state] === 0 && word !== 'always') return <span class="zero faint">{figure(of, state)}</span>;
  const to = of[state] > 0 && of.listOf?.(state);
  const text = <>{figure(of, state)}{word && <span class={word === 'always' ? '' : 'unit'}>{`\u00a0${state}`}</span>}</>;
  return to ? <a class={quiet ? '' : 'link'} href={to}>{text}</a> : text;
}

/** The counts that are not 0, such as "12 waiting, 2 running". */
export function CountWords({ of, states, quiet = false }: { of: Counts; states: readonly State[]; quiet?: boolean }): JSX.Element {
  return <>{states.filter((state) => of[state] > 0).map((state, i) => <Fragment key={state}>{i > 0 && ', '}<Count of={of} state={state} word="always" quiet={quiet} /></Fragment>)}</>;
}

/** Stands below a count of waiting events, which lacks those that are not copied yet, or postponed. */
export function NotCopied({ of }: { of: Counts }): JSX.Element {
  return (
    <>
      {of.withoutCopy > 0 && <small class="beside faint" title="Published events that wait too. The relay has yet to copy them for their subscriber."> and {figure(of, 'withoutCopy')} not copied</small>}
      {of.postponed > 0 && <small class="beside faint" title="Their handler has asked to run them later. They have not failed."> and <a class="link" href={of.listOf?.('postponed')}>{number(of.postponed)} postponed</a></small>}
    </>
  );
}

/** "14 exhausted, 2 retrying"; empty if nothing is failing. */
export function failingText({ exhausted, retrying }: Pick<Counts, 'exhausted' | 'retrying'>): string {
  return [exhausted > 0 && `${number(exhausted)} exhausted`, retrying > 0 && `${number(retrying)} retrying`].filter(Boolean).join(', ');
}

/** The sentence for a list without failures. */
export function noFailures(incomplete: boolean | undefined): string {
  return incomplete ? 'No failures were found, but some could not be read.' : 'No failing events.';
}

export function Failing({ counts }: { counts: Counts }): JSX.Element {
  if (counts.exhausted + counts.retrying === 0) return counts.incomplete ? <span class="dim"><span class="unit">failures </span>unknown</span> : <span class="zero faint">0</span>;
  const shape = counts.exhausted > 0 ? 'dead' : 'failed';
  return <span class={`st is-${shape}`}><Sign shape={shape} /><span><CountWords of={counts} states={['exhausted', 'retrying']} quiet /></span></span>;
}

/** Every state of a subscription's events. */
export function CountList({ sub }: { sub: Schemas['Subscription'] }): JSX.Element {
  const c = countsOf(sub);
  const cell = (state: State) => (state === 'running' ? <Running sub={sub} /> : <><Count of={c} state={state} />{state === 'waiting' && <NotCopied of={c} />}</>);
  return <dl class="kv counts">{counted.map((state) => <Fragment key={state}><dt>{capital(state)}</dt><dd>{cell(state)}</dd></Fragment>)}</dl>;
}

/** Processes report only runs of a second or more. Quicker ones count as waiting, and show only as busy slots. */
function Running({ sub }: { sub: Schemas['Subscription'] }): JSX.Element {
  const c = countsOf(sub);
  const brief = Math.min((sub.pace?.busy ?? 0) - Math.max(c.running, sub.running?.length ?? 0), c.waiting);
  if (brief <= 0) return <Count of={c} state="running" />;
  return <>{c.running > 0 && <><Count of={c} state="running" />, and </>}about {number(brief)}<span class="dim">, too brief to list</span></>;
}
