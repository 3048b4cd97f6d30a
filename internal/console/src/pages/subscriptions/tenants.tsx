import type { JSX } from 'preact';

import { number } from '../../words';
import type { Subscription } from './condition';

/** The tenants with the most handlers that have run for a while. */
export function SlotHolders({ sub }: { sub: Subscription }): JSX.Element {
  return <Counts title="Tenants that hold slots" of={sub.slotHolders} />;
}

/** The tenants with the most events that wait for their turn. */
export function Tenants({ sub }: { sub: Subscription }): JSX.Element {
  return <Counts title="Tenants with the most waiting events" of={sub.tenants} />;
}

function Counts({ title, of }: { title: string; of: Subscription['tenants'] }): JSX.Element | null {
  if (!of?.length) return null;
  return (
    <section class="sec" aria-label={title}>
      <div class="sec-head"><h3>{title}</h3></div>
      <dl class="kv names">{of.map(({ tenant, events }) => <><dt key={tenant}>{tenant || 'No tenant'}</dt><dd>{number(events)}</dd></>)}</dl>
    </section>
  );
}
