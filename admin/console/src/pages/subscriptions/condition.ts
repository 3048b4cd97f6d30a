import type { Schemas } from '../../api/client';
import { type Counts, noCounts } from '../../parts/counts';
import { called, endpointOf } from '../../parts/subscriptions';
import { clock } from '../../time';
import { type Condition, conditionOf as endpointCondition, type Endpoint } from '../webhooks/endpoints';

export type Subscription = Schemas['Subscription'];

/** A subscription as the list shows it. */
export interface Row {
  sub: Subscription;
  /** The webhook endpoint that it feeds. */
  endpoint: Endpoint | undefined;
  name: string;
  condition: Condition;
  counts: Counts;
}

const troubled = 2;

export function inTrouble(row: Row): boolean {
  return row.condition.rank >= troubled || row.counts.exhausted + row.counts.retrying > 0;
}

/** Subscriptions with what is the matter with each, trouble first. */
export function rowsOf(subs: readonly Subscription[], endpoints: ReadonlyMap<string, Endpoint>): Row[] {
  return subs.map((sub) => rowOf(sub, endpoints.get(sub.name)))
    .sort((a, b) => b.condition.rank - a.condition.rank || b.counts.waiting - a.counts.waiting || a.name.localeCompare(b.name));
}

export function rowOf(sub: Subscription, endpoint: Endpoint | undefined): Row {
  const counts = sub.counts ?? noCounts;
  return { sub, endpoint, name: endpoint?.name ?? called(sub), counts, condition: conditionOf(sub, counts, endpoint) };
}

function conditionOf(s: Subscription, counts: Counts, endpoint: Endpoint | undefined): Condition {
  if (!s.exists) return { shape: 'pending', word: 'removed', rank: -1 };
  if (endpoint && (!endpoint.enabled || endpoint.failingSince)) return endpointCondition(endpoint);
  if (s.awaitsEmptying) return { shape: 'running', word: 'rebuilding', rank: 2 };
  if (s.paused) { // only a time of today fits the column
    const until = s.pausedUntil && /^(\d\d:\d\d):\d\d$/.exec(clock(s.pausedUntil))?.[1];
    return { shape: 'skipped', word: until ? `paused until ${until}` : 'paused', rank: 1 };
  }
  // An endpoint that is disabled has none; without the right to see endpoints one cannot tell.
  if (!s.processes && s.lag > 0) return endpointOf(s.name) ? { shape: 'skipped', word: 'no process', rank: 1 } : { shape: 'dead', word: 'no process', rank: 4 };
  if (counts.exhausted > 0) return { shape: 'dead', word: 'failing', rank: 3 };
  if (counts.blockedAggregates > 0) return { shape: 'failed', word: 'blocked', rank: 2 };
  if (counts.retrying > 0) return { shape: 'failed', word: 'retrying', rank: 2 };
  return { shape: 'done', word: 'healthy', rank: 0 };
}
