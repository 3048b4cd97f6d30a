import type { Schemas } from '../../api/client';
import type { Cause } from '../../frame/status';
import { called, endpointOf } from '../../parts/subscriptions';
import { clock } from '../../time';
import { count, number } from '../../words';
import { type Condition, conditionOf as endpointCondition, type Endpoint } from '../webhooks/endpoints';

export type Subscription = Schemas['Subscription'];

/** A subscription as the list shows it. */
export interface Row {
  sub: Subscription;
  /** The webhook endpoint that it feeds. */
  endpoint: Endpoint | undefined;
  name: string;
  condition: Condition;
  /** Events that it gave up; they wait for a person. */
  exhausted: number;
  waiting: number;
}

const troubled = 2;

export function inTrouble(row: Row): boolean {
  return row.condition.rank >= troubled || row.exhausted > 0;
}

/** Subscriptions with what is the matter with each, trouble first. */
export function rowsOf(subs: readonly Subscription[], causes: readonly Cause[], endpoints: ReadonlyMap<string, Endpoint>): Row[] {
  const gaveUp = new Map<string, number>();
  for (const c of causes) if (c.code === 'events-failing' && c.needsPerson && c.consumer) gaveUp.set(c.consumer, (gaveUp.get(c.consumer) ?? 0) + (c.count ?? 0));
  return subs.map((sub) => rowOf(sub, gaveUp, endpoints.get(sub.name)))
    .sort((a, b) => b.condition.rank - a.condition.rank || b.waiting - a.waiting || a.name.localeCompare(b.name));
}

function rowOf(sub: Subscription, gaveUp: ReadonlyMap<string, number>, endpoint: Endpoint | undefined): Row {
  const exhausted = sub.kind === 'owner' ? sub.consumers.reduce((n, c) => n + (gaveUp.get(c) ?? 0), 0) : 0;
  return { sub, endpoint, name: endpoint?.name ?? called(sub), exhausted, waiting: sub.lag + sub.ackPending, condition: conditionOf(sub, exhausted, endpoint) };
}

function conditionOf(s: Subscription, exhausted: number, endpoint: Endpoint | undefined): Condition {
  if (!s.exists) return { shape: 'pending', word: 'removed', rank: -1 };
  if (endpoint && (!endpoint.enabled || endpoint.failingSince)) return endpointCondition(endpoint);
  if (s.paused) return { shape: 'skipped', word: `paused${s.pausedUntil ? ` until ${clock(s.pausedUntil).replace(/^(\d\d:\d\d):\d\d$/, '$1')}` : ''}`, rank: 1 };
  // An endpoint that is disabled has none; without the right to see endpoints one cannot tell.
  if (!s.processes && s.lag > 0) return endpointOf(s.name) ? { shape: 'skipped', word: 'no process', rank: 1 } : { shape: 'dead', word: 'no process', rank: 4 };
  if (exhausted > 0) return { shape: 'dead', word: `${number(exhausted)} exhausted`, rank: 3 };
  if (s.blockedKeys?.length) return { shape: 'failed', word: `${count(s.blockedKeys.length, 'key')} blocked`, rank: 2 };
  if (s.parked > 0) return { shape: 'failed', word: `${number(s.parked)} retried`, rank: 2 };
  return { shape: 'done', word: 'flows', rank: 0 };
}
