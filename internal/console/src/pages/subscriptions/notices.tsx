import type { JSX } from 'preact';

import { Bar } from '../../parts/states';
import { Ago } from '../../parts/when';
import { link } from '../../router';
import { count } from '../../words';
import type { Subscription } from './condition';

/** Trouble that no count shows: handlers that do not return. */
export function Notices({ sub }: { sub: Subscription }): JSX.Element {
  return (
    <>
      {sub.hung?.map((h) => (
        <Bar key={h.instance} kind="is-bad" shape="dead">
          {count(h.handlers, 'handler')} in process {h.instance} ignored the timeout and {h.handlers === 1 ? 'is' : 'are'} still running.
          The oldest started on <a class="link" href={link('events', h.eventId)}>this event</a> <Ago at={h.since} /> ago. Restart the process.
        </Bar>
      ))}
    </>
  );
}
