import type { ComponentChildren, JSX } from 'preact';

import { now, span } from '../time';
import { stateWord } from '../words';
import { type Shape, Sign } from './icon';

interface Settling {
  status: string;
  retryCount: number;
  maxRetries: number;
  nextRetryAt?: string;
  unowned?: boolean;
  /** Commands have none. */
  state?: string;
  waitReason?: { code: string } | undefined;
}

const shapes: Record<string, Shape> = {
  scheduled: 'pending', waiting: 'pending', postponed: 'pending', running: 'running', retrying: 'failed', exhausted: 'dead', handled: 'done', purged: 'done', 'taps only': 'done',
};

export function shapeOfState(state: string): Shape {
  return shapes[stateWord(state)] ?? 'skipped';
}

/** A failed record is retried by itself as long as it has a next attempt; without one a person decides. */
export function exhausted(record: Settling): boolean {
  return record.status === 'failed' && !record.nextRetryAt;
}

/** Its handler has asked to run it later. The API calls it retrying, although it has not failed. */
export function isPostponed(record: Pick<Settling, 'waitReason'>): boolean {
  return record.waitReason?.code === 'postponed';
}

export function shapeOf(record: Settling): Shape {
  return shapeOfState(wordOf(record));
}

export function wordOf(record: Settling): string {
  if (record.unowned) return 'taps only';
  if (isPostponed(record)) return 'postponed';
  if (record.state) return record.state;
  if (record.status !== 'failed') return stateWord(record.status);
  return exhausted(record) ? 'exhausted' : 'retrying';
}

/** The status of an event or a command, and when it is retried. */
export function Status({ of, brief }: { of: Settling; brief?: boolean }): JSX.Element {
  const wait = of.status === 'failed' && of.nextRetryAt ? Date.parse(of.nextRetryAt) - now.value : 0;
  return <Mark shape={shapeOf(of)}>{wordOf(of)}{!brief && wait > 0 && <small> next attempt in {span(wait)}</small>}</Mark>;
}

export function Mark({ shape, children }: { shape: Shape; children: ComponentChildren }): JSX.Element {
  return <span class={`st is-${shape}`}><Sign shape={shape} /><span>{children}</span></span>;
}

/** "3 of 5"; of one that was replayed since all its tries, "12". */
export function tries(record: Settling): string {
  return record.status === 'failed' && record.retryCount <= record.maxRetries ? `${record.retryCount} of ${record.maxRetries}` : String(record.retryCount);
}
