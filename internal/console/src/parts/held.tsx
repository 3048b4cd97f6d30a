import type { JSX } from 'preact';

import { api, ask, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { link } from '../router';
import { second } from '../time';
import { count, number } from '../words';
import { Bar } from './states';

type Subscription = Schemas['Subscription'];
type Aggregate = Schemas['BlockedAggregate'];

function heldOf(sub: Subscription): Aggregate[] {
  return sub.blockedAggregates?.filter((a) => a.held) ?? [];
}

function eventsIn(aggregates: readonly Aggregate[]): number {
  return aggregates.reduce((sum, a) => sum + (a.blocked ?? 0), 0);
}

/** "account/A-1 and 2 more". */
export function namesOf(first: string, total: number): string {
  return total > 1 ? `${first} and ${number(total - 1)} more` : first;
}

export function keyOf(a: Aggregate): string {
  return `${a.aggregateType}/${a.aggregateId}`;
}

/** The held aggregates of a subscription from the list, which lacks them. They cost a query, so it asks only if there can be any. */
export function useHeld(sub: Subscription | undefined): readonly Aggregate[] {
  const name = sub?.ordered && sub.counts?.exhausted ? sub.name : '';
  const live = useLive(`held ${name}`, async (signal) => (
    name ? heldOf(await ask(api.GET('/api/v1/admin/outbox/subscriptions/{name}', { params: { path: { name } }, signal }))) : []
  ), { every: name ? 10 * second : 0 });
  return live.value ?? [];
}

/** Names the held aggregates of a subscription. */
export function HeldAggregates({ sub }: { sub: Subscription | undefined }): JSX.Element | null {
  const held = useHeld(sub);
  if (!sub || !held[0]) return null;
  return (
    <Bar shape="dead" end={<a class="link" href={link('subscriptions', sub.name)}>View</a>}>
      Waiting behind exhausted events of {sub.name}: {count(eventsIn(held), 'later event')} of {namesOf(keyOf(held[0]), held.length)}.
    </Bar>
  );
}

/** Says that an exhausted event holds its aggregate, if it does. */
export function Holds({ sub, eventId }: { sub: Subscription | undefined; eventId: string }): JSX.Element | null {
  const a = useHeld(sub).find((held) => held.eventId === eventId);
  if (!sub || !a) return null;
  const events = link('events', { aggregateType: a.aggregateType, aggregateId: a.aggregateId, consumer: sub.consumers, state: 'waiting' });
  return (
    <Bar shape="dead" end={<a class="link" href={events}>View</a>}>
      {count(eventsIn([a]), 'later event')} of {keyOf(a)} will wait until this event is replayed with success or skipped.
    </Bar>
  );
}
