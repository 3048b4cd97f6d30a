import type { Schemas } from '../../api/client';
import { type Counts, noCounts } from '../../parts/counts';
import { type Look, lookOf } from '../../parts/health';
import { called } from '../../parts/subscriptions';
import { clock } from '../../time';
import type { Endpoint } from '../webhooks/endpoints';

export type Subscription = Schemas['Subscription'];

/** A subscription as the list shows it. */
export interface Row {
  sub: Subscription;
  /** The webhook endpoint that it feeds. */
  endpoint: Endpoint | undefined;
  name: string;
  condition: Look;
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
  return { sub, endpoint, name: endpoint?.name ?? called(sub), counts, condition: conditionOf(sub) };
}

function conditionOf(s: Subscription): Look {
  if (!s.health && s.counts?.exhausted) return { shape: 'dead', word: 'failing', rank: 3 }; // from an admin server before 0.4
  const look = lookOf(s.health);
  const until = s.pausedUntil && /^(\d\d:\d\d):\d\d$/.exec(clock(s.pausedUntil))?.[1]; // only a time of today fits the column
  return look.word === 'paused' && until ? { ...look, word: `paused until ${until}` } : look;
}
