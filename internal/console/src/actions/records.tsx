import type { JSX } from 'preact';

import { api, ask, inOutbox } from '../api/client';
import { useLive } from '../api/live';
import { Bar } from '../parts/states';
import { chosenOutbox, link } from '../router';
import { act } from './act';

interface Target {
  id: string;
  /** "receipt.requested of order O-73914". */
  name: string;
  etag?: string | undefined;
  /** The event's outbox, if it need not be the chosen one. */
  outbox?: string | undefined;
  after?: () => void;
}

const headers = (key: string, etag?: string) => ({ 'Idempotency-Key': key, ...(etag ? { 'If-Match': etag } : {}) });

export function replayEvent({ id, name, etag, outbox = chosenOutbox.peek(), after }: Target, pausedSubscription?: string): void {
  act({
    title: `Replay ${name}?`, button: 'Replay',
    text: pausedSubscription ? `${pausedSubscription} is paused. The event will wait until it is resumed.` : 'The event is sent to its handler again, and its attempts are reset.',
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/events/{id}/replay', {
      params: { path: { id }, header: headers(key, etag) }, body: { resetRetries: true, ...(reason ? { reason } : {}) }, ...inOutbox(outbox),
    })),
    done: { text: `Replayed ${name}`, then: { word: 'View', go: link('events', id, { outbox }) } }, ...(after ? { after } : {}),
  });
}

/** Warns if the event is a copy of a published event, which lists do not say. */
function NotWithdrawn({ id, outbox }: { id: string; outbox: string }): JSX.Element | null {
  const event = useLive(`skip ${id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/events/{id}', { params: { path: { id } }, signal, ...inOutbox(outbox) })), { every: 0, always: true, final: () => true });
  if (!event.value?.publishedId) return null;
  return <Bar kind="is-info">A skip does not withdraw published events. A rebuild still runs this event, and so does a new subscriber that starts in the past.</Bar>;
}

export function skipEvent({ id, name, etag, outbox = chosenOutbox.peek(), after }: Target, runningOn?: string): void {
  const effect = runningOn
    ? `A skip does not stop the handler that is running on ${runningOn}. It keeps its slot, and in an ordered subscriber its aggregate. If it hangs, cancel the run instead, or restart that process.`
    : 'The event will not be delivered to its handler.';
  act({
    title: `Skip ${name}?`, text: `${effect} You can replay ${runningOn ? 'the event' : 'it'} until its retention period ends.`, button: 'Skip', danger: true, reason: 'required',
    fields: <NotWithdrawn id={id} outbox={outbox} />,
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/events/{id}/skip', { params: { path: { id }, header: headers(key, etag) }, body: reason ? { reason } : {}, ...inOutbox(outbox) })),
    done: { text: `Skipped ${name}`, then: { word: 'Undo: replay', go: () => replayEvent({ id, name, outbox, ...(after ? { after } : {}) }) } }, ...(after ? { after } : {}),
  });
}

/** Marks an event by hand: somebody did elsewhere what its handler should have, or it must not be tried again. */
export function markEvent(to: 'dispatch' | 'fail', { id, name, etag, outbox = chosenOutbox.peek(), after }: Target): void {
  const done = to === 'dispatch';
  act({
    title: `Mark ${name} as ${done ? 'handled' : 'failed'}?`, button: done ? 'Mark as handled' : 'Mark as failed', danger: true, reason: 'required',
    text: done ? 'The event is recorded as handled and will not be delivered to its handler again.' : 'This counts as a failed attempt. If any attempts are left, a retry follows.',
    run: ({ reason, key }) => ask(api.POST(`/api/v1/admin/outbox/events/{id}/${to}`, { params: { path: { id }, header: headers(key, etag) }, body: reason ? { reason } : {}, ...inOutbox(outbox) })),
    done: { text: `Marked ${name} as ${done ? 'handled' : 'failed'}`, then: { word: 'View', go: link('events', id, { outbox }) } }, ...(after ? { after } : {}),
  });
}

export function eventName(e: { eventType: string; aggregateType?: string; aggregateId?: string }): string {
  return e.aggregateId ? `${e.eventType} for ${[e.aggregateType, e.aggregateId].filter(Boolean).join(' ')}` : e.eventType;
}
