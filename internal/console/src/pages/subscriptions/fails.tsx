import type { JSX } from 'preact';

import { api, ask } from '../../api/client';
import { useLive } from '../../api/live';
import { failingText } from '../../parts/counts';
import { Sign } from '../../parts/icon';
import { Part } from '../../parts/states';
import { link } from '../../router';
import { count, number } from '../../words';
import { SampleError } from '../failures/error-text';
import { counted, isMixed, mixOf, onlyPostponed } from '../failures/groups';
import type { Subscription } from './condition';

const most = 3;

/** What fails there, the worst first, each with the way to its events. */
export function Fails({ sub }: { sub: Subscription }): JSX.Element | null {
  const consumer = sub.consumers.length === 1 ? sub.consumers[0] : undefined;
  const live = useLive(`fails ${sub.name}`, (signal) => ask(api.GET('/api/v1/admin/outbox/failure-groups', { params: { query: { consumer } }, signal })));
  const mine = live.value?.groups.filter((g) => g.status === 'failed' && g.handler === sub.name && !onlyPostponed(g)) ?? [];
  if (live.value && mine.length === 0) return null;
  return (
    <section class="sec" aria-label="Failures">
      <div class="sec-head">
        <h3>Failures</h3>
        <a class="link end" href={link('failures', { handler: sub.name })}>{mine.length > most ? `View all ${number(mine.length)} groups` : 'View all'}</a>
      </div>
      <Part live={live} what="the failures" rows={2}>{() => (
        <ul class="stack-s">{mine.slice(0, most).map((g) => (
          <li class="need-s" key={[g.fingerprint, g.status, g.source].join()}>
            <Sign shape={g.exhausted > 0 ? 'dead' : 'failed'} />
            <div>
              <a class="link" href={link('failures', { fingerprint: g.fingerprint, status: g.status, subscription: g.subscription, source: g.subscription && g.source })}>{count(g.total, 'event')}</a> of type {g.eventType}: {failingText({ exhausted: g.exhausted, retrying: counted.retrying(g) })}
              <p class="dim sample"><SampleError group={g} /></p>
              {isMixed(g) && <p class="dim">Mixed: {mixOf(g)}</p>}
            </div>
          </li>
        ))}</ul>
      )}</Part>
    </section>
  );
}
