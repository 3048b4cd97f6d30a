import type { JSX } from 'preact';

import type { Schemas } from '../api/client';
import { clock, minute, now, second, span } from '../time';
import { Bar } from './states';

/** "as of 10:02:00" for a minute's figures that are not the latest minute's. */
export function staleSince(at: string | undefined): string | undefined {
  return at && now.value - Date.parse(at) > 2 * minute ? `as of ${clock(at)}` : undefined;
}

/** Says how old a list is that the server has from NATS, unless it is current. */
export function Freshness({ of, what }: { of: Schemas['Freshness'] | undefined; what: string }): JSX.Element | null {
  if (!of || of.complete) return null;
  const age = now.value - Date.parse(of.asOf);
  // Before its first read the server reports the time of the request.
  return <Bar kind="is-info" shape="pending">{age > 7 * second ? `${what} are ${span(age)} old.` : `${what} may be incomplete: the server is waiting for NATS.`}</Bar>;
}
