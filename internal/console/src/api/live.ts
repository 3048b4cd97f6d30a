import { computed, signal } from '@preact/signals';
import { useEffect, useRef, useState } from 'preact/hooks';

import { exactNow, second } from '../time';
import { turn } from './budget';
import { Problem, sleep } from './client';
import { several } from './outboxes';

/** The user stopped all lists with p or the button. */
export const paused = signal(false);

const holds = signal(0);

/** Nothing on the page may move: paused, a dialog is open, or rows are selected. */
export const held = computed(() => paused.value || holds.value > 0);

/** Keeps the page still until the returned function is called. */
export function hold(): () => void {
  holds.value++;
  let over = false;
  return () => {
    if (!over) holds.value--;
    over = true;
  };
}

export interface Live<T> {
  value: T | undefined;
  /** Of the last try; a value from before stays. */
  error: Problem | undefined;
  /** When the value was read, by the server's clock. */
  at: number;
  /** Three tries in a row have failed, or the last one has no answer yet. */
  stale: boolean;
  /** How many newer ones wait while the page is held. */
  newer: number;
  /** Asks at once, also while the page is held. If there was no answer, so do all others. */
  again: () => void;
}

interface Options<T> {
  /** Milliseconds from an answer to the next question, which may depend on it; 0 asks no more. */
  every?: number | ((fresh: T) => number);
  /** How many items of the fresh answer the shown one lacks. */
  newer?: (shown: T, fresh: T) => number;
  /** Goes on while the page is held: nothing on it moves but itself. */
  always?: boolean;
  /** Whether an error is the answer, so that asking again is of no use. */
  final?: (error: Problem) => boolean;
}

/** Counts the presses on "Try again". */
const retried = signal(0);

const missed = 3;
const patience = 10 * second;

/**
 * Asks the server again and again, one question at a time, and never in a hidden tab. The question is made anew when key
 * changes; while the page is held its answers wait, and are counted.
 */
export function useLive<T>(key: string, question: (signal: AbortSignal) => Promise<T>, options: Options<T> = {}): Live<T> {
  const [state, setState] = useState<{ key: string; value?: T; error?: Problem; at: number; misses: number; newer: number }>({ key, at: 0, misses: 0, newer: 0 });
  const [asked, setAsked] = useState(0);
  const latest = useRef({ question, options });
  latest.current = { question, options };

  const retry = retried.value;
  useEffect(() => {
    const stop = new AbortController();
    const run = async () => {
      let shown: T | undefined;
      let last: T | undefined;
      let misses = 0;
      await visible(stop.signal);
      for (;;) {
        const late = setTimeout(() => {
          const error = new Problem(0, 'late', `No response after ${patience / second} s. Still waiting.`);
          setState((s) => (s.key === key ? { ...s, error, misses: missed } : { key, error, at: 0, misses: missed, newer: 0 }));
        }, patience);
        try {
          const fresh = await latest.current.question(stop.signal);
          last = fresh;
          misses = 0;
          if (shown === undefined || !held.value || latest.current.options.always) {
            shown = fresh;
            setState({ key, value: fresh, at: exactNow(), misses, newer: 0 });
          } else {
            const newer = latest.current.options.newer?.(shown, fresh) ?? 0;
            setState((s) => ({ ...s, newer, misses }));
          }
        } catch (e) {
          if (stop.signal.aborted || !(e instanceof Problem)) throw e;
          misses++;
          const error = e;
          setState((s) => (s.key === key ? { ...s, error, misses } : { key, error, at: 0, misses, newer: 0 }));
          if (e.status === 403) return; // the same token gets the same answer
          if (latest.current.options.final?.(e)) return;
        } finally {
          clearTimeout(late);
        }
        const { every: wish = 5000 } = latest.current.options;
        const every = typeof wish === 'number' ? wish : last === undefined ? 1000 : wish(last);
        if (every === 0 && misses === 0) return;
        await sleep(Math.min((every || 1000) * 2 ** Math.min(Math.max(misses - missed + 1, 0), 4), 30_000), stop.signal);
        await visible(stop.signal);
        if (several.peek()) await turn(every || 1000, stop.signal);
      }
    };
    run().catch((e: unknown) => {
      if (!stop.signal.aborted) throw e;
    });
    return () => {
      stop.abort();
    };
  }, [key, asked, retry]);

  const current = state.key === key ? state : { key, value: undefined, error: undefined, at: 0, misses: 0, newer: 0 };
  return {
    value: current.value, error: current.error, at: current.at, stale: current.misses >= missed, newer: current.newer,
    again: () => (current.misses > 0 ? retried.value++ : setAsked((n) => n + 1)),
  };
}

function visible(signal: AbortSignal): Promise<void> {
  if (!document.hidden) return Promise.resolve();
  return new Promise((resolve) => {
    const look = () => {
      if (document.hidden) return;
      document.removeEventListener('visibilitychange', look);
      resolve();
    };
    document.addEventListener('visibilitychange', look, { signal });
  });
}
