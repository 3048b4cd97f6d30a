import type { ComponentChildren } from 'preact';

import type { Schemas } from '../../api/client';
import { away, overview } from '../../frame/status';
import { exhausted } from '../../parts/status';
import { link } from '../../router';
import { clock, now, second, span } from '../../time';
import { list } from '../../words';
import type { Detail, Kind } from './kind';
import { tapName, waitsOf } from './moments';

type Subscription = Schemas['Subscription'];

/** Who handles the events of a consumer. */
export function ownerOf(r: Pick<Detail, 'consumer'>, subscriptions: readonly Subscription[] | undefined): Subscription | undefined {
  return subscriptions?.find((s) => s.kind === 'owner' && s.consumers.includes(r.consumer));
}

/** What happened, whether it ends by itself, and what a person can do. */
export function sentence(kind: Kind, r: Detail, subscriptions: readonly Subscription[] | undefined, trace: Schemas['Trace'] | undefined): ComponentChildren {
  const owner = kind.noun === 'event' ? ownerOf(r, subscriptions) : undefined;
  const ago = (iso: string | undefined) => `${span(now.value - Date.parse(iso ?? r.updatedAt))} ago`;
  const paused = owner?.paused && <> <a class="link" href={link('subscriptions', owner.name)}>{owner.name}</a> is paused{owner.pausedUntil && ` until ${clock(owner.pausedUntil)}`}: it waits for that.</>;
  switch (r.status) {
    case kind.done: {
      const taps = r.records?.filter((t) => t.status === 'failed' && t.subscription !== owner?.name) ?? [];
      const at = (state: string, which: typeof taps) => which.length > 0 && `It is ${state} at ${list(which.map((t) => tapName(trace, t.subscription)))}.`;
      const left = [at('exhausted', taps.filter((t) => t.exhausted)), at('retrying', taps.filter((t) => !t.exhausted)), ...waitsOf(trace, r.id).map((wait) => `It is ${wait}.`)].filter(Boolean).join(' ');
      if (r.unowned && isEmptied(r)) return <>No owner has handled it, and none will: its payload was erased. It went to taps only, {ago(r.settledAt)}. {left}</>;
      if (r.unowned) {
        const next = owner ? `It waits for its handover to ${owner.name}.` : `An owner of ${r.consumer} that starts within its retention gets it.`;
        return <>No owner has handled it: it went to taps only, {ago(r.settledAt)}. {next}{paused} {left}</>;
      }
      return (
        <>
          {r.decidedBy ? `${r.decidedBy} marked it as ${r.status}` : `${r.consumer} handled it`} {ago(r.settledAt)}, {span(Date.parse(r.settledAt ?? r.updatedAt) - Date.parse(r.createdAt))} after it was written.{' '}
          {left || (trace && !trace.incomplete?.length && 'Nothing is left to do.')}
        </>
      );
    }
    case 'skipped': {
      const by = r.records?.find((x) => x.status === 'skipped');
      const who = r.decidedBy || by?.decidedBy, why = r.reason || by?.reason, did = r.replacedBy ? 'edited and replayed' : 'skipped';
      return <>{who ? `${who} ${did} it` : `It was ${did}`} {ago(r.settledAt)}{why && <>: <span class="who"><q>{why}</q></span></>}.{!r.replacedBy && ' It can be replayed until its retention ends.'}</>;
    }
    case 'failed':
      if (exhausted(r)) {
        const times = r.retryCount < 2 ? 'once' : `${r.retryCount} times, the last time`;
        const early = r.retryCount > 0 && r.retryCount < r.maxRetries && ', with an error that no retry mends';
        return <>{r.consumer} failed {times} {ago(r.updatedAt)}{early}. It waits for a person.{paused}</>;
      }
      if (r.retryCount === 0) return <>{r.consumer} takes nothing now. {paused || `It is offered again by itself${comes(r)}, and spends no retries.`}</>;
      return <>{r.consumer} failed {r.retryCount === 1 ? 'once' : `${r.retryCount} times`}{r.retryCount <= r.maxRetries && `, of ${r.maxRetries} allowed`}. {paused || `It is tried again by itself${comes(r)}.`}</>;
    case 'pending':
    default:
      return <>{waiting(kind, r, owner)}{paused}</>;
  }
}

/** An event without its payload is not handed over to an owner. */
function isEmptied(r: Detail): boolean {
  return r.contentType === 'application/vnd.jetmesh.erased';
}

function comes(r: Detail): string {
  const wait = Date.parse(r.nextRetryAt ?? '') - now.value;
  return wait > 0 ? ` in ${span(wait)}` : ' any moment';
}

/** Why something that was written has not been handled yet. */
function waiting(kind: Kind, r: Detail, owner: Subscription | undefined): ComponentChildren {
  const age = now.value - Date.parse(r.createdAt);
  const known = overview.value?.value;
  if (r.status === 'running') return `${r.decidedBy ? `${r.decidedBy} does it by hand` : `${r.consumer} works on it${r.lockedBy ? `, on ${r.lockedBy}` : ''}`}, since ${span(now.value - Date.parse(r.updatedAt))}.`;
  if (kind.noun === 'event' && owner?.blockedKeys?.some((k) => k === `${r.aggregateType ?? ''}/${r.aggregateId ?? ''}`)) {
    return <>It is blocked behind an <a class="link" href={link('events', { aggregateId: r.aggregateId, status: 'failed' })}>event of the same {r.aggregateType} that is retrying</a>, to keep their order.</>;
  }
  if (owner?.paused) return 'It was written, and is not handled yet.';
  if (age > 5 * second) {
    const cause = known?.causes.find((c) => c.kind === (kind.noun === 'event' ? 'events' : 'commands') && c.consumer === r.consumer && !c.needsPerson && (!c.eventType || c.eventType === r.type));
    if (cause || (kind.noun === 'event' && r.status === 'pending' && known && away().length === 0 && !owner)) return `It has waited for ${span(age)}: nobody handles what is written to ${r.consumer}, or whoever does lags. It goes on when somebody does.`;
    if (away().some((s) => s.name === 'NATS')) return `It has waited for ${span(age)}, until NATS answers again. It is kept in Postgres and goes on by itself.`;
    if (kind.noun === 'command') return `It has waited for ${span(age)}: nobody executes the commands of ${r.consumer}, or whoever does lags. It goes on when somebody does.`;
  }
  return r.status === 'pending' ? 'It was written and is on its way.' : `It is published, and ${r.consumer} has not answered yet.`;
}
