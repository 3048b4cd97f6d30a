import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { api, ask, type Schemas } from '../api/client';
import { exactNow, full, now, zone } from '../time';
import { act } from './act';
import { eventName } from './records';

type Event = Schemas['Event'];

function move(e: Event, notBefore: Date, { reason, key }: { reason: string | undefined; key: string }): Promise<unknown> {
  return ask(api.POST('/api/v1/admin/outbox/scheduled-events/{id}/move', {
    params: { path: { id: e.id }, header: { 'Idempotency-Key': key } }, body: { notBefore: notBefore.toISOString(), ...(reason ? { reason } : {}) },
  }));
}

/** A due time. One that has passed must be confirmed, since sending cannot be undone. */
function Due({ first, change }: { first: string; change: (at: Date) => void }): JSX.Element {
  const utc = zone.peek() === 'utc';
  const dateOf = (text: string) => new Date(text + (utc ? 'Z' : ''));
  const initial = full(first).slice(0, 19).replace(' ', 'T');
  const [time, setTime] = useState(initial);
  return (
    <>
      <div class="field">
        <label for="due">Due ({utc ? 'UTC' : 'local time'})</label>
        <input
          class="input" id="due" type="datetime-local" required step={1} min="1970-01-02T00:00" max="2199-12-30T00:00" defaultValue={initial}
          onInput={(e) => { setTime(e.currentTarget.value); change(dateOf(e.currentTarget.value)); }}
        />
      </div>
      {dateOf(time).getTime() <= now.value && (
        <label class="opt"><input class="check" type="checkbox" required /><span>This time has passed: send the event now<small>This cannot be undone.</small></span></label>
      )}
    </>
  );
}

export function moveScheduled(e: Event, after: () => void): void {
  const first = e.notBefore ?? e.createdAt;
  let due = new Date(first);
  act({
    title: `Reschedule ${eventName(e)}?`, button: 'Reschedule', fields: <Due first={first} change={(at) => (due = at)} />,
    run: (how) => move(e, due, how), done: { text: `Rescheduled ${eventName(e)}` }, after,
  });
}

export function sendScheduled(e: Event, after: () => void): void {
  const due = new Date(exactNow()); // the same in a repeated request
  act({
    title: `Send ${eventName(e)} now?`, button: 'Send now', text: `The event ${e.consumer ? 'enters the outbox' : 'is published'} at once. This cannot be undone.`,
    run: (how) => move(e, due, how), done: { text: `${eventName(e)} is due now` }, after,
  });
}

export function cancelScheduled(e: Event, after: () => void): void {
  act({
    title: `Cancel ${eventName(e)}?`, button: 'Delete event', danger: true, reason: 'required', text: 'The event is deleted and never delivered. This cannot be undone.',
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/scheduled-events/{id}/cancel', { params: { path: { id: e.id }, header: { 'Idempotency-Key': key } }, body: reason ? { reason } : {} })),
    done: { text: `Cancelled ${eventName(e)}` }, after,
  });
}
