import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { api, ask, Problem } from '../api/client';
import { Bar } from '../parts/states';
import { go, link } from '../router';
import { clock, zone } from '../time';
import { capital } from '../words';
import { act, type Deed } from './act';

/** The start of a subscriber, as the API takes it. It has no default: history can surprise a service. */
function Start({ change }: { change: (from: string) => void }): JSX.Element {
  const [kind, setKind] = useState('');
  const utc = zone.peek() === 'utc';
  return (
    <>
      <div class="field">
        <label for="start">Start</label>
        <select class="input" id="start" required value={kind} onChange={(e) => { setKind(e.currentTarget.value); change(e.currentTarget.value); }}>
          <option value="">Choose…</option><option value="oldest">The oldest event that is kept</option><option value="now">Now</option><option value="time">A time in the past</option>
        </select>
      </div>
      {kind === 'time' && (
        <div class="field">
          <label for="start-at">Time ({utc ? 'UTC' : 'local time'})</label>
          <input
            class="input" id="start-at" type="datetime-local" required step={1} min="1970-01-02T00:00" max="2199-12-30T00:00"
            onInput={(e) => e.currentTarget.validity.valid && change(new Date(e.currentTarget.value + (utc ? 'Z' : '')).toISOString())}
          />
        </div>
      )}
    </>
  );
}

export function subscribe(eventType: string, after: () => void): void {
  let name = '', from = '';
  const done = { text: '' };
  act({
    title: `Add a subscriber to ${eventType}?`, button: 'Subscribe', text: 'The subscriber gets every event from its start on, from every outbox. The log keeps events until it has got them.',
    fields: (
      <>
        <div class="field">
          <label for="consumer">Subscriber</label>
          <input class="input" id="consumer" data-first required maxLength={64} autocomplete="off" spellcheck={false} onInput={(e) => (name = e.currentTarget.value.trim())} />
        </div>
        <Start change={(value) => (from = value)} />
      </>
    ),
    run: async ({ reason, key }) => {
      const result = await ask(api.POST('/api/v1/admin/outbox/subscribers/{name}/subscribe', {
        params: { path: { name }, header: { 'Idempotency-Key': key } }, body: { eventType, from, ...(reason ? { reason } : {}) },
      }));
      const purged = result.purged.map((p) => Date.parse(p.until));
      done.text = !result.changed ? `${name} already subscribes, and keeps its start`
        : `Subscribed ${name}${purged.length > 0 ? `. Events up to ${clock(Math.max(...purged))} were already purged` : ''}`;
    },
    done, after,
  });
}

export function unsubscribe(name: string, eventType: string, after: () => void): void {
  act({
    title: `Unsubscribe ${name} from ${eventType}?`, button: 'Unsubscribe', danger: true, confirm: name,
    text: 'It gets no further events of this type, and those that it has missed may be purged. Existing copies are still delivered. Only an operator can subscribe it again.',
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/subscribers/{name}/unsubscribe', {
      params: { path: { name }, header: { 'Idempotency-Key': key } }, body: { eventType, ...(reason ? { reason } : {}) },
    })),
    done: { text: `Unsubscribed ${name}` }, after,
  });
}

export function rebuild(name: string, after: () => void): void {
  let from = '', force = false, reset = false;
  const done: Deed['done'] = { text: '' };
  act({
    title: `Rebuild ${name}?`, button: 'Rebuild', danger: true, confirm: name,
    text: `Every type that ${name} subscribes to is delivered again. Its taps and webhook endpoints get these events too.`,
    fields: (
      <>
        <Bar shape="failed">
          A rebuild also runs the events that were skipped, such as those of a bad import.
          If there are any, first publish a correcting event, or run <code>jetmesh erase</code> on each aggregate that has only wrong events.
        </Bar>
        <Start change={(value) => (from = value)} />
        <label class="opt"><input class="check" type="checkbox" onChange={(e) => (reset = e.currentTarget.checked)} />
          <span>Let its code empty the read model<small>This needs OnReset. Otherwise it stays paused until you have emptied the read model and resumed it.</small></span>
        </label>
        <label class="opt"><input class="check" type="checkbox" onChange={(e) => (force = e.currentTarget.checked)} /><span>Rebuild even if events are lost or repeated</span></label>
      </>
    ),
    run: async ({ reason, key }) => {
      const result = await ask(api.POST('/api/v1/admin/outbox/subscribers/{name}/rebuild', {
        params: { path: { name }, header: { 'Idempotency-Key': key } }, body: { from, force, ...(reset ? { reset } : {}), ...(reason ? { reason } : {}) },
      }));
      // A conflict keeps the dialog open, and gives the next request a new key.
      if (!result.done) throw new Problem(409, 'conflict', `${capital(result.detail ?? 'the rebuild is not finished')}. Press Rebuild again to continue it.`);
      const outcome = result.emptied ? [`The read model of ${name} was emptied, and fills again.`] : result.reset ? [] : [`${name} is paused. Empty its read model, then resume it.`];
      done.text = [...outcome, ...(result.warnings ?? [])].join(' ');
      done.bad = result.reset === true && !result.emptied; // it stays until it is read
      done.then = { word: 'Open', go: () => go(link('subscriptions', result.subscription)) };
    },
    done, after,
  });
}
