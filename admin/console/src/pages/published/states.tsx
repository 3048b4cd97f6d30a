import type { JSX } from 'preact';

import type { Schemas } from '../../api/client';
import type { Shape } from '../../parts/icon';
import { Mark } from '../../parts/status';
import { number } from '../../words';

export type Published = Schemas['PublishedEvent'];

const shapes: Record<string, Shape> = {
  exhausted: 'dead', retrying: 'failed', held: 'pending', 'not copied': 'pending', pending: 'pending', 'in flight': 'running', handled: 'done', purged: 'done', 'taps only': 'done',
};

export function shapeOfState(state: string): Shape {
  return shapes[state] ?? 'skipped';
}

/** The shape of the subscriber that needs attention most. */
export function shapeOfEvent(e: Published): Shape {
  return e.position ? shapeOfState(e.states[0]?.state ?? '') : 'pending';
}

/** "1 retrying, 2 handled". */
export function statesOf(e: Published): string {
  if (!e.position) return 'waiting for the relay';
  return e.states.map((s) => `${number(s.count)} ${s.state === 'taps only' ? 'sent to taps' : s.state}`).join(', ') || 'no subscribers';
}

export function States({ of }: { of: Published }): JSX.Element {
  return <Mark shape={shapeOfEvent(of)}>{statesOf(of)}</Mark>;
}
