import type { Schemas } from '../api/client';
import { now, span } from '../time';
import type { Shape } from './icon';

export type Health = Schemas['SubscriptionHealth'];

export interface Look {
  shape: Shape;
  word: string;
  /** 0 is well, 1 is intended or brief, 2 may end by itself, 3 and more need a person. */
  rank: number;
}

const looks: Record<string, [Shape, number]> = {
  healthy: ['done', 0], 'catching-up': ['running', 0], removed: ['pending', -1], paused: ['skipped', 1], disabled: ['skipped', 1], unknown: ['pending', 1], rebuilding: ['running', 2],
};

/** How the server's verdict on a subscription looks. No page has a rule of its own. */
export function lookOf(h: Health | undefined): Look {
  const state = h?.state ?? 'unknown';
  const word = state.replace('-', ' ');
  if (h?.level === 'attention') return { shape: 'dead', word, rank: state === 'failing' ? 3 : 4 };
  const [shape, rank] = looks[state] ?? ['failed', 2];
  return { shape, word, rank };
}

/** Adds the pause that a worse condition hides. A rebuild pauses by itself. */
export function withPause<T extends Look>(look: T, h: Health | undefined): T {
  const hidden = !look.word.startsWith('paused') && h?.state !== 'rebuilding' && h?.conditions?.some((c) => c.state === 'paused');
  return hidden ? { ...look, word: `${look.word}, paused` } : look;
}

/** "26 min": how long the oldest event has waited, or ''. */
export function oldestWait(h: Health | undefined): string {
  return h?.oldestAt && h.waiting > 0 ? span(now.value - Date.parse(h.oldestAt)) : '';
}

/** "is behind", "have no process": what follows the names of n subscriptions in one state. */
export function stateWords(word: string, n: number): string {
  if (word.startsWith('no ')) return `${n === 1 ? 'has' : 'have'} ${word}`;
  if (word === 'unknown') return 'could not be checked';
  if (word === 'missed') return `${n === 1 ? 'has' : 'have'} missed events`;
  return `${n === 1 ? 'is' : 'are'} ${word}`;
}
