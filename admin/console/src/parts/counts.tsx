import type { JSX } from 'preact';

import type { Schemas } from '../api/client';
import { link } from '../router';
import { number } from '../words';
import { Sign } from './icon';

export type Counts = Schemas['Counts'];

export const noCounts: Counts = { waiting: 0, pending: 0, inFlight: 0, blocked: 0, blockedAggregates: 0, retrying: 0, exhausted: 0, skipped: 0 };

/** "14 exhausted, 2 retrying"; empty if nothing is failing. */
export function failingText({ exhausted, retrying }: Pick<Counts, 'exhausted' | 'retrying'>): string {
  return [exhausted > 0 && `${number(exhausted)} exhausted`, retrying > 0 && `${number(retrying)} retrying`].filter(Boolean).join(', ');
}

/** The failing events of a subscription, as a link to them. Without a subscription it leads to all failures. */
export function Failing({ counts, subscription }: { counts: Pick<Counts, 'exhausted' | 'retrying'>; subscription?: string | undefined }): JSX.Element {
  const text = failingText(counts);
  if (!text) return <span class="zero faint">0</span>;
  const shape = counts.exhausted > 0 ? 'dead' : 'failed';
  return <a class={`st is-${shape}`} href={link('failures', { handler: subscription })}><Sign shape={shape} /><span>{text.replace(/(\d) /g, '$1\u00a0')}</span></a>;
}

/** Every state of a subscription's events. Only an owner's events carry its answer in their status, so only those can be listed by it. */
export function CountList({ sub }: { sub: Schemas['Subscription'] }): JSX.Element {
  const c = sub.counts ?? noCounts;
  const unsettled = sub.kind === 'owner' ? link('events', { consumer: sub.consumers, status: 'dispatching' }) : undefined;
  const failures = (show: string) => link('failures', { handler: sub.name, show });
  const rows: [string, number, string | undefined][] = [
    ['Pending', c.pending, unsettled], ['In flight', c.inFlight, unsettled], ['Blocked', c.blocked, unsettled],
    ['Retrying', c.retrying, failures('retrying')], ['Exhausted', c.exhausted, failures('exhausted')], ['Skipped', c.skipped, failures('skipped')],
  ];
  return <dl class="kv">{rows.map(([word, n, to]) => <><dt key={word}>{word}</dt><dd>{n > 0 && to ? <a class="link" href={to}>{number(n)}</a> : number(n)}</dd></>)}</dl>;
}
