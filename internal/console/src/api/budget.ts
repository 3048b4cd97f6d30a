// The request budget: in a mesh of several outboxes, an open console sends one request a second. A request reaches each
// outbox at most once, so that is also the most that any outbox gets. What a person asks for never waits, but it counts.

import { second } from '../time';

interface Waiter {
  due: number;
  interval: number;
  start: () => void;
}

/** Opening a page sends many requests at once. They delay the next refresh by this much at most. */
const longestDebt = 3 * second;

const waiting = new Set<Waiter>();
let spentUntil = 0;
let timer: ReturnType<typeof setTimeout> | undefined;

/** Counts one request. */
export function spend(): void {
  const now = performance.now();
  spentUntil = Math.min(Math.max(spentUntil, now) + second, now + longestDebt);
}

/** Resolves when a refresh may send its requests. It is due now, and repeats at this interval. */
export function turn(interval: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const leave = () => {
      waiting.delete(waiter);
      reject(signal.reason as Error);
    };
    const start = () => {
      signal.removeEventListener('abort', leave);
      resolve();
    };
    const waiter = { due: performance.now(), interval, start };
    signal.addEventListener('abort', leave, { once: true });
    waiting.add(waiter);
    if (timer === undefined) serve();
  });
}

/** Starts the refresh that is latest for its interval, so that many slow ones cannot starve a quick one. */
function serve(): void {
  timer = undefined;
  if (waiting.size === 0) return;
  const now = performance.now();
  if (now < spentUntil) {
    timer = setTimeout(serve, spentUntil - now);
    return;
  }
  const lateness = (w: Waiter) => (now - w.due) / w.interval;
  const next = [...waiting].reduce((a, b) => (lateness(b) > lateness(a) ? b : a));
  waiting.delete(next);
  next.start();
  timer = setTimeout(serve); // by then the refresh has sent its requests, if it has any
}
