import type { JSX } from 'preact';

import { type Asked, findOutbox } from '../../api/outboxes';
import { type Shape, Sign } from '../../parts/icon';
import { whyUnanswered } from '../../parts/outboxes';
import { link } from '../../router';

interface Look { shape: Shape; text: string; rank: number }

const mostShown = 12;

function lookOf(o: Asked): Look {
  if (!o.answered) return { shape: 'pending', text: whyUnanswered(o), rank: 0 };
  if (o.state === 'away') return { shape: 'dead', text: 'a server is down', rank: 1 };
  if (findOutbox(o.name)?.relay === 'silent') return { shape: 'dead', text: 'no active relay', rank: 1 };
  if (o.problems) return { shape: 'dead', text: 'needs attention', rank: 2 };
  return o.state === 'retrying' ? { shape: 'failed', text: 'retrying', rank: 3 } : { shape: 'done', text: 'ok', rank: 4 };
}

/** Each outbox with its own state, the worst first. */
export function Outboxes({ asked }: { asked: readonly Asked[] | undefined }): JSX.Element | null {
  if (!asked || asked.length < 2) return null;
  const all = asked.map((o) => ({ name: o.name, ...lookOf(o) })).sort((a, b) => a.rank - b.rank || a.name.localeCompare(b.name));
  const tiles = (some: typeof all) => (
    <ul class="outboxes">
      {some.map((o) => <li key={o.name}><a href={link({ outbox: o.name })}><Sign shape={o.shape} /><b class="clip">{o.name}</b><span class="dim">{o.text}</span></a></li>)}
    </ul>
  );
  return (
    <section class="sec" aria-labelledby="outboxes">
      <div class="sec-head"><h2 id="outboxes">Outboxes</h2><span class="faint">{asked.filter((o) => o.answered).length} of {asked.length} answered</span></div>
      {tiles(all.slice(0, mostShown))}
      {all.length > mostShown && <details><summary class="link">Show {all.length - mostShown} more</summary>{tiles(all.slice(mostShown))}</details>}
    </section>
  );
}
