import type { Schemas } from '../../api/client';
import type { Shape } from '../../parts/icon';
import { topicsConsumer } from '../webhooks/endpoints';

export type Topic = Schemas['Topic'];
export type Subscriber = Schemas['TopicSubscriber'];

export interface Condition {
  shape: Shape;
  word: string;
  /** 0 is well, 1 is worth a look, 2 has stopped, 3 needs a person. */
  rank: number;
  why?: string;
}

const stopped: Record<string, Condition> = {
  exhausted: { shape: 'dead', word: 'stopped', rank: 3, why: 'Too many of its copies have failed or are postponed, or wait behind such a copy.' },
  failing: { shape: 'dead', word: 'stopped', rank: 3, why: 'The relay cannot insert its next copy. The relay’s log says why.' },
  unsettled: { shape: 'pending', word: 'behind', rank: 2, why: 'Copying continues when it has handled its earlier copies.' },
  rebuilding: { shape: 'running', word: 'rebuilding', rank: 2, why: 'An outbox has not ended its earlier run yet.' },
};

export function conditionOf(s: Subscriber): Condition {
  const stop = stopped[s.stopped ?? ''];
  if (stop && s.stopped !== 'unsettled') return stop;
  if (s.awaitsEmptying) return { shape: 'running', word: 'rebuilding', rank: 3, why: 'Empty its read model, then resume its subscription.' };
  if (!s.subscription && s.consumer !== topicsConsumer) return { shape: 'failed', word: 'no handler', rank: 2, why: 'No subscription owns this consumer. Its events wait until one starts.' };
  if (s.paused) return { shape: 'skipped', word: 'paused', rank: 2 };
  return stop ?? (s.lag > 0 ? { shape: 'running', word: 'catching up', rank: 1 } : { shape: 'done', word: 'live', rank: 0 });
}

/** A topic has the condition of its worst subscriber. */
export function conditionOfTopic(t: Topic): Condition {
  if (t.subscribers.length === 0) return { shape: 'skipped', word: 'no subscribers', rank: 0 };
  return t.subscribers.map(conditionOf).reduce((worst, c) => (c.rank > worst.rank ? c : worst));
}

export function lagOf(t: Topic): number {
  return t.subscribers.reduce((most, s) => Math.max(most, s.lag), 0);
}

export function retentionOf(t: Topic): string {
  return [...new Set(t.logs.map((log) => log.retention))].join(', ');
}
