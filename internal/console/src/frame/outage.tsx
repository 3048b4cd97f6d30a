import type { JSX } from 'preact';

import type { Schemas } from '../api/client';
import { type Shape, Sign } from '../parts/icon';
import { Bar } from '../parts/states';
import { link } from '../router';
import { may } from '../session';
import { clock, now, span } from '../time';
import { away, overview } from './status';
import '../style/outage.css';

type Server = Schemas['ServerState'];

interface Effects { works: string; waits: string; refused: string }

const effects: Record<Server['name'] | 'both', Effects> = {
  NATS: {
    works: 'Services can still write events, and nothing is lost. You can log in and view events, failures and sagas.',
    waits: 'Handlers, webhooks, commands and notifications resume when NATS is back. Logins reach the audit log then.',
    refused: 'Replay, skip, pause and all other changes, because the audit log is in NATS.',
  },
  Postgres: {
    works: 'Published events still reach their handlers. You can pause subscribers, and manage commands and webhooks.',
    waits: 'Unpublished events, and the results of handlers, until Postgres is back.',
    refused: 'Writing, reading and changing events and sagas.',
  },
  both: {
    works: 'Logging in with a token that this server already knows.',
    waits: 'All deliveries. No committed event is lost.',
    refused: 'Writing events, reading records, and all changes.',
  },
};

/** "ok", "slow" or "down 4 min". */
export function ServerStatus({ server: s }: { server: Server }): JSX.Element {
  const down = `down ${s.since ? span(now.value - Date.parse(s.since)) : ''}`;
  return <li><Sign shape={!s.answers ? 'dead' : s.slow ? 'failed' : 'done'} /><span>{s.name}</span><span>{!s.answers ? down : s.slow ? 'slow' : 'ok'}</span></li>;
}

/** A bar on every page for each server that is down or slow, with the age of its figures. */
export function OutageBars(): JSX.Element {
  const troubled = overview.value?.value?.servers.filter((s) => !s.answers || s.slow) ?? [];
  return <>{troubled.map((s) => <div key={s.name} class={`outage outage-${s.name.toLowerCase()}`}><OutageBar server={s} /></div>)}</>;
}

function OutageBar({ server: s }: { server: Server }): JSX.Element {
  const what = s.answers ? 'Pages may load slowly, and changes may time out.'
    : away().length > 1 ? ''
    : s.name === 'NATS' ? 'You can read events. Deliveries wait, and changes are refused.' : 'Events and sagas cannot be read or changed.';
  return (
    <Bar kind={s.answers ? '' : 'is-bad'} shape={s.answers ? 'failed' : 'dead'} end={may('outbox:doctor:view') && <a class="link" href={link('doctor')}>Run checks</a>}>
      <b>{s.name} is {s.answers ? 'slow' : 'down'}</b>{s.since && ` (since ${clock(s.since)})`}. {what}{' '}
      {s.asOf ? `Figures from ${s.name} are ${span(now.value - Date.parse(s.asOf))} old.` : `Figures from ${s.name} are missing.`}
    </Bar>
  );
}

/** What works, what waits and what is refused while a server is down. */
export function OutageEffects(): JSX.Element | null {
  const [first, second] = away();
  if (!first) return null;
  const { works, waits, refused } = effects[second ? 'both' : first.name];
  const columns: [Shape, string, string][] = [['done', 'Works', works], ['pending', 'Waits', waits], ['dead', 'Refused', refused]];
  return (
    <section class="cols cols-3 effects" aria-label="Effects of the outage">
      {columns.map(([shape, title, text]) => <div key={title}><h2 class="st"><Sign shape={shape} />{title}</h2><p>{text}</p></div>)}
    </section>
  );
}
