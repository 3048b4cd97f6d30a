import type { ComponentChildren } from 'preact';

import type { Schemas } from '../../api/client';
import { away } from '../../frame/status';
import { exhausted, isPostponed } from '../../parts/status';
import { runSentence, whySentence } from '../../parts/why';
import { link } from '../../router';
import { clock, now, second, span } from '../../time';
import { capital, gist, list } from '../../words';
import { type Detail, type Kind, writtenAt } from './kind';
import { receiverName, tapsWhere, waitsOf } from './moments';

type Subscription = Schemas['Subscription'];

/** Who handles the events of a consumer. */
export function ownerOf(r: Pick<Detail, 'consumer'>, subscriptions: readonly Subscription[] | undefined): Subscription | undefined {
  return subscriptions?.find((s) => s.kind === 'owner' && s.consumers.includes(r.consumer));
}

/** What happened, whether it ends by itself, and what a person can do. */
export function sentence(kind: Kind, r: Detail, subscriptions: readonly Subscription[] | undefined, trace: Schemas['Trace'] | undefined): ComponentChildren {
  const owner = kind.noun === 'event' ? ownerOf(r, subscriptions) : undefined;
  const ago = (iso: string | undefined) => `${span(now.value - Date.parse(iso ?? r.updatedAt))} ago`;
  const paused = owner?.paused && <> <a class="link" href={link('subscriptions', owner.name)}>{owner.name}</a> is paused{owner.pausedUntil && ` until ${clock(owner.pausedUntil)}`}, and the event will wait for it.</>;
  if (r.running && r.state === 'running') return runSentence(r.running);
  switch (r.status) {
    case kind.done: {
      const failed = r.records?.filter((t) => t.status === 'failed' && t.subscription !== owner?.name) ?? [];
      const endpoints = (exhausted: boolean) => failed.filter((t) => t.exhausted === exhausted).map((t) => receiverName(trace, t.subscription));
      const at = (state: string, names: string[]) => names.length > 0 && `It is ${state} at ${list(names)}.`;
      const left = [
        at('exhausted', [...tapsWhere(trace, r.id, ['exhausted']), ...endpoints(true)]), at('retrying', [...tapsWhere(trace, r.id, ['retrying']), ...endpoints(false)]),
        at('waiting', tapsWhere(trace, r.id, ['pending', 'in flight', 'held', 'postponed'])), ...waitsOf(trace, r.id).map((wait) => `It is ${wait}.`),
      ].filter(Boolean).join(' ');
      if (r.unowned && isEmptied(r)) return <>No owner has handled this event, and none will, because its payload was erased. It went to taps only, {ago(r.settledAt)}. {left}</>;
      if (r.unowned) {
        const next = owner ? `It is waiting to be handed over to ${owner.name}.` : `An owner of ${r.consumer} will receive it if one starts within the retention period.`;
        return <>No owner has handled this event. It went to taps only, {ago(r.settledAt)}. {next}{paused} {left}</>;
      }
      return (
        <>
          {r.markedBy ? `Marked as handled by ${r.markedBy}` : `Handled by ${r.consumer}`} {ago(r.settledAt)}, {span(Date.parse(r.settledAt ?? r.updatedAt) - Date.parse(writtenAt(r)))} after it was written.{' '}
          {left || (trace && !trace.incomplete?.length && 'No action is needed.')}
        </>
      );
    }
    case 'skipped': {
      const by = r.records?.find((x) => x.status === 'skipped');
      const who = r.decidedBy || by?.decidedBy, why = r.reason || by?.reason, did = r.replacedBy ? 'edited and replayed' : 'skipped';
      return <>{who ? `${capital(did)} by ${who}` : capital(did)} {ago(r.settledAt)}{why && <>: <span class="who"><q>{why}</q></span></>}.{!r.replacedBy && ' It can be replayed until its retention period ends.'}{r.running && <> A skip does not stop a handler. {runSentence(r.running)}</>}</>;
    }
    case 'failed':
      if (r.markedBy && !isPostponed(r)) {
        return <>Marked as failed by {r.markedBy} {ago(r.updatedAt)}. {exhausted(r) ? <>No attempts are left: replay or skip it.{paused}</> : paused || `The next attempt is${comes(r)}.`} {r.running && runSentence(r.running)}</>;
      }
      if (exhausted(r)) {
        const times = r.retryCount < 2 ? 'once' : `${r.retryCount} times, most recently`;
        const early = r.retryCount > 0 && r.retryCount < r.maxRetries && ', with a permanent error';
        return <>{r.consumer} failed {times} {ago(r.updatedAt)}{early}. No attempts are left: replay or skip it.{paused} {r.running && runSentence(r.running)}</>;
      }
      if (isPostponed(r)) {
        return <>{r.consumer} has postponed this event for {span(now.value - Date.parse(r.waitReason?.since ?? r.updatedAt))} so far{r.errorMessage && <>: <q>{gist(r.errorMessage)}</q></>}. This is no failure. {paused || (r.waitReason?.until ? `The next delivery is${comes(r)}.` : 'Later events of its aggregate wait for it.')}</>;
      }
      if (r.retryCount === 0) return <>{r.consumer} is not accepting events. {paused || `The next delivery is${comes(r)} and does not use up an attempt.`}</>;
      return <>{r.consumer} failed {r.retryCount === 1 ? 'once' : `${r.retryCount} times`}{r.retryCount <= r.maxRetries && ` (limit ${r.maxRetries})`}. {paused || `The next attempt is${comes(r)}.`}</>;
    case 'pending':
    default:
      return r.waitReason ? <>Waiting, written {ago(writtenAt(r))}. {whySentence(r.waitReason)}</> : <>{waiting(kind, r)}{paused}</>;
  }
}

/** An event without its payload is not handed over to an owner. */
function isEmptied(r: Detail): boolean {
  return r.contentType === 'application/vnd.jetmesh.erased';
}

function comes(r: Detail): string {
  const wait = Date.parse(r.nextRetryAt ?? '') - now.value;
  return wait > 0 ? ` in ${span(wait)}` : ' due now';
}

/** Of a command, or of an event whose server gives no reason. */
function waiting(kind: Kind, r: Detail): ComponentChildren {
  const age = now.value - Date.parse(writtenAt(r));
  if (r.status === 'running') return `${r.markedBy ? `Taken over by ${r.markedBy}` : `Running at ${r.consumer}${r.lockedBy ? ` on ${r.lockedBy}` : ''}`}, for ${span(now.value - Date.parse(r.updatedAt))}.`;
  if (r.heldBy) return <>Waiting behind an <a class="link" href={link('events', r.heldBy)}>earlier event for the same {r.aggregateType}</a>, to keep their order.</>;
  if (away().some((s) => s.name === 'NATS')) return `Waiting for ${span(age)} because NATS is down. It will be delivered when NATS is back.`;
  if (kind.noun === 'command' && age > 5 * second) return `Waiting for ${span(age)}: ${r.consumer} has no running executor, or its executor is behind.`;
  return `Waiting for ${r.consumer}, written ${span(age)} ago.`;
}
