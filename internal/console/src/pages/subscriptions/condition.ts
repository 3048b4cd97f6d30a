import type { Schemas } from '../../api/client';
import { type Counts, countsOf } from '../../parts/counts';
import { type Look, lookOf, withPause } from '../../parts/health';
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
  /** Empty if it is unknown. */
  service: string;
  condition: Look;
  counts: Counts;
}

const troubled = 2;

export function inTrouble(row: Row): boolean {
  return row.condition.rank >= troubled || row.counts.exhausted + row.counts.retrying > 0;
}

/** Subscriptions with what is the matter with each, by service. A team's own come first, then trouble, among services and within each. */
export function rowsOf(subs: readonly Subscription[], endpoints: ReadonlyMap<string, Endpoint>): Row[] {
  const rows = subs.map((sub) => rowOf(sub, endpoints.get(sub.name)))
    .sort((a, b) => Number(!!a.sub.withheld) - Number(!!b.sub.withheld) || b.condition.rank - a.condition.rank || b.counts.waiting - a.counts.waiting || a.name.localeCompare(b.name));
  const rank = (of: readonly Row[]) => (of[0]?.sub.withheld ? -1 : (of[0]?.condition.rank ?? 0));
  return [...Map.groupBy(rows, (r) => r.service)].sort(([a, ofA], [b, ofB]) => rank(ofB) - rank(ofA) || a.localeCompare(b)).flatMap(([, of]) => of);
}

export function rowOf(sub: Subscription, endpoint: Endpoint | undefined): Row {
  return { sub, endpoint, name: endpoint?.name ?? called(sub), service: sub.service ?? '', counts: countsOf(sub), condition: conditionOf(sub) };
}

function conditionOf(s: Subscription): Look {
  const look = lookOf(s.health);
  const until = s.pausedUntil && /^(\d\d:\d\d):\d\d$/.exec(clock(s.pausedUntil))?.[1]; // only a time of today fits the column
  return look.word === 'paused' && until ? { ...look, word: `paused until ${until}` } : withPause(look, s.health);
}
