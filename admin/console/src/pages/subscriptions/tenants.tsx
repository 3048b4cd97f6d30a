import type { JSX } from 'preact';

import { number } from '../../words';
import type { Subscription } from './condition';

/** The tenants with the most events that wait for their turn. */
export function Tenants({ sub }: { sub: Subscription }): JSX.Element | null {
  if (!sub.tenants?.length) return null;
  return (
    <section class="sec" aria-label="Tenants with the most waiting events">
      <div class="sec-head"><h3>Tenants with the most waiting events</h3></div>
      <dl class="kv names">{sub.tenants.map(({ tenant, events }) => <><dt key={tenant}>{tenant || 'No tenant'}</dt><dd>{number(events)}</dd></>)}</dl>
    </section>
  );
}
