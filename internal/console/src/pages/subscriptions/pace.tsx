import type { JSX } from 'preact';

import type { Schemas } from '../../api/client';
import { Ago } from '../../parts/when';
import { second, span } from '../../time';
import { count, number } from '../../words';
import type { Subscription } from './condition';

/** How fast the subscriber works, and when it will have caught up. */
export function Pace({ sub }: { sub: Subscription }): JSX.Element | null {
  const p = sub.pace;
  if (!p) return null;
  const backlog = backlogText(p);
  const busy = Math.min(Math.max(p.busy, sub.running?.length ?? 0), p.slots); // runs are reported sooner than the load
  return (
    <section class="sec" aria-label="Pace">
      <dl class="kv">
        <dt>Slots</dt><dd>{number(busy)} of {number(p.slots)} busy</dd>
        {p.connectionHolders && <><dt>Pool</dt><dd>Events wait for connections, held by {p.connectionHolders}. Enlarge the pool.</dd></>}
        <dt>Run time</dt>
        <dd>
          {p.runSeconds ? span(p.runSeconds * second) : 'No run has ended in the last minute'}
          {p.earlierRunSeconds && p.earlierAt && <span class="dim">; it was {span(p.earlierRunSeconds * second)} <Ago at={p.earlierAt} /> ago</span>}
        </dd>
        <dt>Rate</dt><dd>{count(p.perMinute, 'event')} a minute</dd>
        {backlog && <><dt>Backlog</dt><dd>{backlog}</dd></>}
      </dl>
    </section>
  );
}

function backlogText({ trend, catchUpSeconds }: Schemas['Pace']): string {
  if (trend === 'not-falling') return 'Not catching up';
  if (!catchUpSeconds) return '';
  return `Caught up in about ${span(catchUpSeconds * second)}${trend ? '' : ', if no more events arrive'}`;
}
