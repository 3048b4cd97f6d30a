import type { JSX } from 'preact';

import type { Schemas } from '../../api/client';
import type { Shape } from '../../parts/icon';
import { Mark, shapeOfState } from '../../parts/status';
import { number, stateWord } from '../../words';

export type Published = Schemas['PublishedEvent'];

const byUrgency = ['exhausted', 'retrying', 'running', 'waiting', 'postponed'];

/** The subscribers by state, the most urgent first. Only eventStates knows which run, and only states has those without a copy. */
function countsOf(e: Published): Published['states'] {
  const open = (e.eventStates ?? e.states).flatMap(({ state, count, planned = 0 }) => [{ state, count: count - planned }, { state: 'postponed', count: planned }]);
  const counted = byUrgency.map((state) => ({ state, count: open.reduce((n, s) => n + (stateWord(s.state) === state ? s.count : 0), 0) }));
  return [...counted.filter((s) => s.count > 0), ...e.states.filter((s) => !byUrgency.includes(stateWord(s.state)))];
}

/** The shape of the subscriber that needs attention most. */
export function shapeOfEvent(e: Published): Shape {
  return e.position ? shapeOfState(countsOf(e)[0]?.state ?? '') : 'pending';
}

/** "1 retrying, 2 handled". */
export function statesOf(e: Published): string {
  if (!e.position) return 'waiting for the relay';
  return countsOf(e).map((s) => `${number(s.count)} ${s.state === 'taps only' ? 'sent to taps' : s.state}`).join(', ') || 'no subscribers';
}

export function States({ of }: { of: Published }): JSX.Element {
  return <Mark shape={shapeOfEvent(of)}>{statesOf(of)}</Mark>;
}
