import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { api, ask, type Schemas } from '../api/client';
import { Bar } from '../parts/states';
import { clock, hour, now } from '../time';
import { list } from '../words';
import { act } from './act';

const choices = [[1, '1 h'], [4, '4 h'], [12, '12 h'], [24 * 7, '1 week']] as const;

function Until({ change }: { change: (hours: number) => void }): JSX.Element {
  const [hours, setHours] = useState(1);
  return (
    <div class="field"><span id="pause-for">Duration</span>
      <div class="btns">
        <div class="seg" role="group" aria-labelledby="pause-for">
          {choices.map(([h, word]) => <button key={h} type="button" aria-pressed={h === hours} onClick={() => { setHours(h); change(h); }}>{word}</button>)}
        </div>
        <span class="dim">until {clock(now.value + hours * hour)}, unless resumed earlier</span>
      </div>
    </div>
  );
}

/** That of a webhook endpoint is called by the endpoint's name. A paused subscription gets no messages; they wait in the stream, and no retries are spent. */
export function pause(name: string, after?: () => void, called = name): void {
  let hours = 1;
  act({
    title: `Pause ${called}?`, text: 'Events wait without using up attempts. Other subscribers are not affected.', button: `Pause ${called}`, fields: <Until change={(h) => (hours = h)} />,
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/subscriptions/{name}/pause', {
      params: { path: { name }, header: { 'Idempotency-Key': key } }, body: { until: new Date(now.peek() + hours * hour).toISOString(), ...(reason ? { reason } : {}) },
    })),
    done: { text: `Paused ${called}`, then: { word: 'Resume', go: () => resume(name, after, called) } }, ...(after ? { after } : {}),
  });
}

type Subscription = Schemas['Subscription'];

/** Undefined after an error. The server refuses a resume that lacks what this would have shown. */
function read(name: string): Promise<Subscription | undefined> {
  return ask(api.GET('/api/v1/admin/outbox/subscriptions/{name}', { params: { path: { name } } })).catch(() => undefined);
}

/** It reads the subscription first, because a list may not show a rebuild yet. */
export function resume(name: string, after?: () => void, called = name): void {
  const asking = (sub: Subscription | undefined, again: boolean) => {
    const emptied = sub?.rebuildId;
    const rebuild = {
      text: `Resuming delivers the history of ${list(sub?.awaitsEmptying ?? [])} again. Unless you have emptied the read model, every event counts twice.`, danger: true, confirm: 'emptied',
    };
    act({
      title: `Resume ${called}?`, text: 'Waiting events are delivered, and retries continue.', button: `Resume ${called}`, ...(emptied ? rebuild : {}),
      fields: again && <div role="alert"><Bar shape="failed">Nothing was resumed, because a rebuild has begun meanwhile.</Bar></div>,
      run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/subscriptions/{name}/resume', {
        params: { path: { name }, query: emptied ? { emptied } : {}, header: { 'Idempotency-Key': key } }, body: reason ? { reason } : {},
      })),
      done: { text: `Resumed ${called}` },
      after: (refused) => {
        after?.();
        if (refused?.code === 'rebuild_waits') void read(name).then((fresh) => fresh?.rebuildId && asking(fresh, true));
      },
    });
  };
  void read(name).then((sub) => asking(sub, false));
}
