import type { ComponentChildren, JSX } from 'preact';

import type { Schemas } from '../api/client';
import { other } from '../api/outboxes';
import { link } from '../router';
import { may } from '../session';
import { clock } from '../time';
import { count } from '../words';
import { displayName } from './names';
import { Ago, At } from './when';

type Reason = Schemas['WaitReason'];
type Run = Schemas['RunningHandler'];

/** An event, or a subscriber's copy of one. */
export interface Open { waitReason?: Reason | undefined; running?: Run | undefined; outbox?: string | undefined }

/** The page that shows the cause, if the caller may see it. */
function causeOf(why: Reason, outbox: string | undefined): { to: string; word: string } | undefined {
  if (why.eventId) return { to: link('events', why.eventId, { outbox }), word: 'View the earlier event' };
  if (why.code === 'no_relay' || why.code === 'unknown') return may('outbox:doctor:view') ? { to: link('doctor', { outbox }), word: 'Run checks' } : undefined;
  if (why.subscription) return { to: link('subscriptions', why.subscription), word: `View ${displayName(why.subscription)}` };
  return why.code === 'no_subscription' && may('outbox:subscription:view') ? { to: link('map', { show: 'unhandled' }), word: 'View unhandled types' } : undefined;
}

export function phraseOf(why: Reason): string {
  const who = displayName(why.subscription ?? 'its subscriber');
  switch (why.code) {
    case 'no_relay': return 'no relay is active';
    case 'no_subscription': return 'no service has subscribed';
    case 'no_process': return `no process is running ${who}`;
    case 'paused': return why.subscription && !why.until ? `${who} is disabled` : `${who} is paused`;
    case 'earlier_event': return 'about to be sent';
    case 'queued': return (why.ahead ? `queued behind about ${count(why.ahead, 'event')}` : `queued at ${who}`) + (why.limit ? ` (${why.limit})` : '');
    case 'unknown': return 'NATS does not answer';
    default: return why.text;
  }
}

/** In a few words: why an event waits, or since when and where it runs. */
export function Why({ of: { waitReason: why, running, outbox } }: { of: Open }): JSX.Element | null {
  if (running) return <span title={running.instance}>for <Ago at={running.since} /> on {running.instance}</span>;
  if (!why) return null;
  const cause = causeOf(why, other(outbox));
  if (why.eventId) return <>behind an <a class="link" href={cause?.to}>earlier event</a></>;
  return cause ? <a class="link" href={cause.to} title={why.text}>{phraseOf(why)}</a> : <span title={why.text}>{phraseOf(why)}</span>;
}

/** The server's text has raw times and ids, so those reasons are worded here. */
export function whySentence(why: Reason): ComponentChildren {
  const cause = causeOf(why, undefined);
  const text = why.until ? `The subscriber ${displayName(why.subscription ?? '')} is paused${why.by ? ` by ${why.by}` : ''} until ${clock(why.until)}.`
    : why.eventId ? 'It follows an earlier event of its aggregate, to keep their order.'
    : why.text;
  return <>{text}{cause && <> <a class="link" href={cause.to}>{cause.word}</a></>}</>;
}

export function runSentence(run: Run): ComponentChildren {
  return (
    <>
      The handler of <a class="link" href={link('subscriptions', run.subscription)}>{displayName(run.subscription)}</a> has been running for <Ago at={run.since} />, since <At at={run.since} />,
      on {run.instance}{run.attempt > 1 && ` (attempt ${run.attempt})`}.{run.pastTimeout && ' It ignores its timeout: restart that process.'}
    </>
  );
}
