import type { JSX } from 'preact';

import { Bar } from '../../parts/states';
import { Ago } from '../../parts/when';
import { link } from '../../router';
import { count, list } from '../../words';
import type { Subscription } from './condition';

/** Trouble that no count shows: handlers that do not return, and types that a tap has no handler for. */
export function Notices({ sub }: { sub: Subscription }): JSX.Element {
  const types = (needsRefill: boolean) => list((sub.passedOver ?? []).filter((p) => p.needsRefill === needsRefill).map((p) => `${p.eventType === '*' ? 'other types' : p.eventType} from ${p.consumer}`));
  const [missed, ignored] = [types(true), types(false)];
  return (
    <>
      {sub.hung?.map((h) => (
        <Bar key={h.instance} kind="is-bad" shape="dead">
          {count(h.handlers, 'handler')} in process {h.instance} ignored the timeout and {h.handlers === 1 ? 'is' : 'are'} still running.
          The oldest started on <a class="link" href={link('events', h.eventId)}>this event</a> <Ago at={h.since} /> ago. Restart the process.
        </Bar>
      ))}
      {missed && <Bar shape="failed">This tap ignored {missed} before it had a handler. Run <code>jetmesh doctor</code> for the resend command.</Bar>}
      {ignored && <Bar kind="is-info" shape="skipped">This tap has no handler for {ignored}, and ignores those events.</Bar>}
    </>
  );
}
