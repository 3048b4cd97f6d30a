import type { Schemas } from '../../api/client';
import { type Counts, countsOf, noCounts } from '../../parts/counts';
import { type Look, lookOf, withPause } from '../../parts/health';
import { withTimes } from '../../time';
import { topicsConsumer } from '../webhooks/endpoints';

export type Topic = Schemas['Topic'];
export type Subscriber = Schemas['TopicSubscriber'];

export interface Condition extends Look { why?: string | undefined }

const whyStopped: Record<string, string> = {
  exhausted: 'Too many of its copies have failed or are postponed, or wait behind such a copy.',
  failing: 'The relay cannot insert its next copy. The relay’s log says why.',
  unsettled: 'Copying continues when it has handled its earlier copies.',
  rebuilding: 'An outbox has not ended its earlier run yet.',
};

export function conditionOf(s: Subscriber): Condition {
  let why = whyStopped[s.stopped ?? ''];
  if (s.awaitsEmptying) why = 'Empty its read model, then resume it.';
  if (s.health?.state === 'no-owner') why = 'No service has started this subscriber. Its events wait until one does.';
  const worst = s.health?.conditions?.[0];
  if (s.consumer === topicsConsumer && worst) why ??= `It ${withTimes(worst.evidence)}.`;
  return { ...withPause(lookOf(s.health), s.health), why };
}

/** The subscriptions of the mesh, by name. */
export type Subscriptions = ReadonlyMap<string, Schemas['Subscription']>;

/** A subscriber's waiting events of all its topics, and those of this topic that have no copy yet. */
export function backlogOf(s: Subscriber, subscriptions: Subscriptions): Counts {
  const sub = s.consumer === topicsConsumer ? undefined : subscriptions.get(s.subscription ?? '');
  return { ...(sub ? countsOf(sub) : { ...noCounts, waiting: s.waiting }), withoutCopy: s.lag };
}

/** The subscriber with the largest backlog, if any has one. */
export function slowestOf(t: Topic, subscriptions: Subscriptions): { name: string; counts: Counts } | undefined {
  const size = (c: Counts) => c.waiting + c.withoutCopy;
  const all = t.subscribers.map((s) => ({ name: s.consumer, counts: backlogOf(s, subscriptions) }));
  return all.filter((s) => size(s.counts) > 0).sort((a, b) => size(b.counts) - size(a.counts))[0];
}

/** A topic has the condition of its worst subscriber. */
export function conditionOfTopic(t: Topic): Condition {
  if (t.subscribers.length === 0) return { shape: 'skipped', word: 'no subscribers', rank: 0 };
  return t.subscribers.map(conditionOf).reduce((worst, c) => (c.rank > worst.rank ? c : worst));
}

export function retentionOf(t: Topic): string {
  return [...new Set(t.logs.map((log) => log.retention))].join(', ');
}
