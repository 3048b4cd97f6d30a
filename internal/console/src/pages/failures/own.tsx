import type { ComponentChildren, JSX } from 'preact';

import { ActButton } from '../../actions/act';
import { many } from '../../actions/many';
import { pause, resume } from '../../actions/pause';
import { skipEvent } from '../../actions/records';
import { tried, tryOne } from '../../actions/try';
import { api, ask, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { away } from '../../frame/status';
import { useKeys } from '../../keys';
import { HeldAggregates } from '../../parts/held';
import type { Shape } from '../../parts/icon';
import { Bar } from '../../parts/states';
import { useSubscriptions } from '../../parts/subscriptions';
import { link } from '../../router';
import { caller, maySome, mayFor, scopeOf } from '../../session';
import { clock, minute, now, second, span } from '../../time';
import { count, list, number } from '../../words';
import { eventsOf, filterOf, type Group, isMixed, variantOf, whichOf, withMix } from './groups';
import { Skips } from './skips';
import { replayEvents } from './variants';

type Subscription = Schemas['Subscription'];

const fresh = 10 * minute;

/** Whether a group of this outbox's events still fails, and the buttons: the one that helps now is the full one. */
export function OwnRemedies({ group: g, again }: { group: Group; again: () => void }): JSX.Element {
  const subs = useSubscriptions();
  const sub = subs.value?.find((s) => s.kind === 'owner' && s.consumers.includes(g.consumer));
  const others = useOthers(g);
  const outcome = tried.value.get(g.fingerprint);
  // What failed after a success says more than it.
  const old = outcome && (now.value - outcome.at > fresh || (outcome.succeeded && Date.parse(g.lastSeenAt) > outcome.at));
  const ofOtherErrors = outcome?.variant !== undefined && (isMixed(g) || outcome.variant !== g.variants?.[0]?.key);
  const trial = old || ofOtherErrors ? undefined : outcome;
  const fails = g.status === 'failed' && now.value - Date.parse(g.lastSeenAt) < fresh;

  const refresh = () => { again(); subs.again(); };
  const waits = sub?.paused ? `${sub.name} is paused. Replayed events will wait until it is resumed.` : undefined;
  const some = g.exhausted > 0 && g.exhausted < g.total; // the rest is retried by itself
  const replayAll = () => replayEvents(g, withMix(g, waits ?? (some ? 'Only exhausted events are replayed. The rest are still retrying.' : undefined)), again);
  const skipAll = () => (g.total === 1 && g.sampleId
    ? skipEvent({ id: g.sampleId, name: g.eventType, after: again })
    : many({ kind: 'skip events', choice: { filter: filterOf(g) }, which: whichOf(g, g.consumer), note: withMix(g, `They will not be delivered to ${g.consumer}. You can replay them until their retention period ends.`), after: again }));
  const skipped = g.status === 'skipped' && g.total > 1; // perhaps by several people, for different reasons
  const stop = sub && !sub.paused ? () => pause(sub.name, refresh) : undefined;
  // A trial says something about its own variant only.
  const largest = isMixed(g) && g.variants?.[0] ? variantOf(g, g.variants[0]) : g;
  const replayRest = largest === g ? replayAll : () => replayEvents(largest, waits, again);
  const one = () => tryOne({ ...filterOf(largest), paused: sub?.paused ?? false, replayAll: largest.total > 1 ? replayRest : undefined, pause: g.retryable > 0 ? stop : undefined, othersWork: others, after: again });
  const gone = away().map((s) => s.name);
  const not = gone.length > 0 && `${list(gone)} ${gone.length > 1 ? 'are' : 'is'} unavailable.`;
  const can = (permission: string) => !not && mayFor(permission, [g.consumer]);
  useKeys({
    ...(can('outbox:event:replay') && !skipped ? { r: replayAll } : {}), ...(can('outbox:event:skip') && g.status === 'failed' ? { s: skipAll } : {}),
  });

  // A pause saves retries, so it is no help if only the event that was tried has any.
  const best = sub?.paused ? 'resume' : trial?.succeeded ? 'all' : trial && fails && stop && !others && g.retryable > 1 ? 'pause' : g.status === 'failed' ? 'one' : '';
  const [shape, advice] = adviceOn(g, sub, trial, fails, others);
  return (
    <>
      {sub?.blockedKeys?.length ? <Bar shape="failed" end={<a class="link" href={link('subscriptions', sub.name)}>View</a>}>{sub.name} is ordered: later events of {count(sub.counts?.blockedAggregates ?? 0, 'aggregate')} must wait.</Bar> : null}
      {g.exhausted > 0 && <HeldAggregates sub={sub} />}
      {advice && <Bar kind={shape === 'failed' ? '' : 'is-info'} shape={shape}>{advice}</Bar>}
      {skipped && maySome('outbox:job:view') && <Skips group={g} again={again} />}
      <div class="btns">
        {sub?.paused && <ActButton main={best === 'resume'} permission="outbox:subscription:update" of={scopeOf(sub)} not={not} onClick={() => resume(sub.name, refresh)}>Resume {sub.name}</ActButton>}
        {!skipped && <ActButton icon="replay" main={best === 'one'} permission="outbox:event:replay" of={[g.consumer]} not={not} onClick={one}>{g.total === 1 ? 'Try again' : 'Try one'}</ActButton>}
        {g.total > 1 && !skipped && <ActButton main={best === 'all'} permission="outbox:event:replay" of={[g.consumer]} not={not} onClick={replayAll}>{some ? `Replay ${number(g.exhausted)} exhausted…` : 'Replay all…'}</ActButton>}
        {g.status === 'failed' && <ActButton permission="outbox:event:skip" of={[g.consumer]} not={not} onClick={skipAll}>{g.total === 1 ? 'Skip…' : 'Skip all…'}</ActButton>}
        {fails && stop && <ActButton icon="pause" main={best === 'pause'} permission="outbox:subscription:update" of={scopeOf(sub)} not={not} onClick={stop}>Pause {sub?.name}…</ActButton>}
        <a class="btn btn-quiet" href={eventsOf(g)}>View events</a>
      </div>
      {!mayFor('outbox:event:replay', [g.consumer]) && !mayFor('outbox:event:skip', [g.consumer]) && <p class="faint">{caller()} cannot replay or skip events.</p>}
    </>
  );
}

/** Whether other events of the type were handled since these began to fail: then a pause would stop what works. */
function useOthers(g: Group): boolean {
  const live = useLive(`handled ${g.consumer} ${g.eventType}`, async (signal) => {
    const { items } = await ask(api.GET('/api/v1/admin/outbox/events', { params: { query: { consumer: [g.consumer], eventType: [g.eventType], status: ['dispatched'], limit: 1 } }, signal }));
    return items[0]?.settledAt ?? '';
  }, { every: 15 * second });
  return live.value ? Date.parse(live.value) > Math.max(Date.parse(g.firstSeenAt), Date.parse(g.lastSeenAt) - minute) : false;
}

function adviceOn(g: Group, sub: Subscription | undefined, trial: { succeeded: boolean; at: number } | undefined, fails: boolean, others: boolean): [Shape, ComponentChildren] {
  const ago = (at: number) => `${span(now.value - at)} ago`;
  if (sub?.paused) return ['skipped', `${sub.name} is paused${sub.pausedUntil ? ` until ${clock(sub.pausedUntil)}` : ''}. All its events wait, including replayed ones.`];
  if (trial?.succeeded) return ['done', `A trial replay succeeded ${ago(trial.at)}.${g.total > 0 ? ' You can replay the rest.' : ''}`];
  if (trial) return ['failed', `A trial replay failed ${ago(trial.at)}.${others ? ' Other events of this type are succeeding, so check what these have in common.' : ''}`];
  if (g.status !== 'failed') return ['skipped', undefined];
  const before = g.total > 1 ? ' Try one before replaying all.' : '';
  const last = ago(Date.parse(g.lastSeenAt));
  if (g.retryable === 0) return ['running', `Last tried ${last}. No retry is planned.${others ? ' Other events of this type are succeeding.' : ''}${before}`];
  if (fails) return ['failed', `Still failing, last seen ${last}.${others ? ' Other events of this type are succeeding.' : ''}${before}`];
  return ['running', `Last seen ${last}.${others ? ' Other events of this type have succeeded since.' : ''}${before}`];
}
