import type { Schemas } from '../../api/client';
import { type Look, lookOf } from '../../parts/health';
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
  if (s.consumer === topicsConsumer && worst) why ??= `It ${worst.evidence}.`;
  return { ...lookOf(s.health), why };
}

/** The events that a topic's slowest subscriber has yet to handle, copied or not. Those of its other topics count too. */
export function waitingOf(t: Topic): number {
  return t.subscribers.reduce((most, s) => Math.max(most, s.lag + s.waiting), 0);
}

/** A topic has the condition of its worst subscriber. */
export function conditionOfTopic(t: Topic): Condition {
  if (t.subscribers.length === 0) return { shape: 'skipped', word: 'no subscribers', rank: 0 };
  return t.subscribers.map(conditionOf).reduce((worst, c) => (c.rank > worst.rank ? c : worst));
}

export function retentionOf(t: Topic): string {
  return [...new Set(t.logs.map((log) => log.retention))].join(', ');
}
