import type { JSX } from 'preact';

import type { Schemas } from '../api/client';
import { now, span, withTimes } from '../time';
import { capital } from '../words';
import type { Health } from './health';

type Condition = Schemas['HealthCondition'];
type Subscription = Schemas['Subscription'];

/** A condition in the console's own words. Without advice, the page has a button or a figure for it. */
export interface Brief { cause: string; advice?: string }

/** Undefined if only the server's sentence has the facts, or only its command helps. */
export function briefOf(c: Condition, sub: Subscription | undefined): Brief | undefined {
  const lasted = c.since ? ` for ${span(now.value - Date.parse(c.since))}` : '';
  if (c.cause === 'no-handler') return { cause: `Some events have had no handler${lasted}.`, advice: 'Deploy one, or skip them.' };
  switch (c.state) {
    case 'stalled':
      if (c.cause === 'long-runs') return { cause: `Long runs have held every slot${(sub?.processes ?? 1) > 1 ? ' of a process' : ''}${lasted}.`, ...(!sub?.running?.some((r) => r.canCancel) && { advice: 'Restart that process.' }) };
      if (c.cause === 'timeouts') return { cause: `Every run has timed out${lasted}.`, advice: 'Find what the handler waits for.' };
      return c.cause ? undefined : { cause: `No event has finished${lasted}.`, advice: 'Find what the handler waits for.' };
    case 'behind':
      if (sub?.pace?.connectionHolders) return { cause: 'Events wait for database connections.', advice: 'Enlarge the pool.' };
      return c.cause ? undefined : { cause: `It is not keeping up: an event has waited${lasted}.` };
    case 'hung': return { cause: `A handler ignores its timeout, and has run${lasted}.`, advice: 'Restart its process.' };
    case 'no-process': return { cause: 'No process runs it.', ...(sub?.service && { advice: `Start it in the service ${sub.service}.` }) };
    case 'crashing': return { cause: 'Its processes keep dying.', advice: 'Read their log, or roll the deploy back.' };
    case 'starved': return { cause: `Its handlers have had no database connection${lasted}.`, advice: 'Check Postgres and the pool.' };
    case 'no-relay': return { cause: 'No relay is active, so no new events arrive.' };
    default: return undefined;
  }
}

/** These follow from any condition above them. */
const consequences = ['stalled', 'behind'];

/** The conditions that a page does not tell in another way. It has no other words for a missing handler. */
function shownOf(health: Health | undefined, except: readonly string[]): Condition[] {
  return health?.conditions?.filter((c) => !except.includes(c.state) || c.cause === 'no-handler') ?? [];
}

interface Props { health: Health | undefined; except: readonly string[]; sub?: Subscription }

export function hasCauses(health: Health | undefined, except: readonly string[]): boolean {
  return shownOf(health, except).length > 0;
}

/** One line for each cause. */
export function Causes({ health, except, sub }: Props): JSX.Element {
  const causes = shownOf(health, except).filter((c, i) => i === 0 || !consequences.includes(c.state)).map((c) => {
    const brief = briefOf(c, sub);
    return brief ? [brief.cause, brief.advice].filter(Boolean).join(' ') : inFull(c);
  });
  return <>{[...new Set(causes)].map((text) => <p key={text} class="dim"><Remedy text={text} /></p>)}</>;
}

/** The server's sentences behind the short lines, with their ids and commands. */
export function Diagnosis({ health, except, sub }: Props): JSX.Element | null {
  const shortened = shownOf(health, except).filter((c, i) => briefOf(c, sub) ?? (i > 0 && consequences.includes(c.state)));
  if (shortened.length === 0) return null;
  return (
    <details class="diagnosis">
      <summary class="dim">Full diagnosis</summary>
      {shortened.map((c, i) => <p key={i} class="dim"><Remedy text={inFull(c)} /></p>)}
    </details>
  );
}

function inFull(c: Condition): string {
  return `It ${c.evidence}.${c.remedy ? ` ${capital(c.remedy)}.` : ''}`;
}

/** A sentence of the server, with its commands as code and its times in the chosen zone. */
export function Remedy({ text }: { text: string }): JSX.Element {
  return <>{text.split('`').map((part, i) => (i % 2 === 1 ? <code key={i}>{part}</code> : withTimes(part)))}</>;
}
