import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import { ActButton } from '../../actions/act';
import { CancelButtons } from '../../actions/cancel';
import { api, ask, Problem, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { show } from '../../frame/dialog';
import { refusal } from '../../frame/status';
import { useKeys } from '../../keys';
import { copy } from '../../parts/copy';
import { recordsOf } from '../../parts/found';
import { Head } from '../../parts/head';
import { Holds } from '../../parts/held';
import { Icon, type Shape } from '../../parts/icon';
import { Headers, Payload } from '../../parts/json';
import { Elsewhere } from '../../parts/outboxes';
import { traceOfEvent } from '../../parts/owntrace';
import { Bar, Failed, Part } from '../../parts/states';
import { isPostponed, shapeOf, wordOf } from '../../parts/status';
import { useSubscriptions } from '../../parts/subscriptions';
import { Tree } from '../../parts/tree';
import { go, link } from '../../router';
import { caller, mayFor, ofTeam } from '../../session';
import { now, second, span } from '../../time';
import { list } from '../../words';
import { SimilarFailures } from './alone';
import { decide, nameOf, stands, type What, whyNot } from './deeds';
import { Facts } from './facts';
import type { Detail, Kind } from './kind';
import { Life } from './life';
import { momentsOf, withoutCopies } from './moments';
import { around } from './opened';
import { ReplaceButton, Replacement } from './replace';
import { ownerOf, sentence } from './state';
import { Strip } from './strip';
import { whyNoCopy, Write } from './write';
import '../../style/records.css';

interface Read { record: Detail; etag: string | undefined; trace: Schemas['Trace'] | Problem }

/** What happened to one event or command, and what can I do? */
export function RecordPage({ kind, id }: { kind: Kind; id: string }): JSX.Element {
  const live = useLive<Read>(`${kind.noun} ${id}`, async (signal) => {
    const [{ value, etag }, trace] = await Promise.all([
      kind.get(id, signal),
      traceOfEvent(id, signal).catch((e: unknown) => {
        if (e instanceof Problem) return e;
        throw e;
      }),
    ]);
    return { record: value, etag, trace };
  }, { every: (read) => pace(kind, read) });
  const missing = kind.noun === 'event' && !live.value && live.error?.status === 404;
  const scheduled = useLive(`scheduled ${id} ${String(missing)}`, async (signal) => missing && (await ask(api.GET('/api/v1/admin/outbox/scheduled-events', { params: { query: { id } }, signal }))).items.length > 0, { every: 0 });
  useEffect(() => {
    if (scheduled.value) go(link('scheduled', id), 'replace');
  }, [scheduled.value, id]);
  const beside = around(kind, id);
  useKeys({ ...(beside.below ? { j: () => go(beside.below ?? '', 'replace') } : {}), ...(beside.above ? { k: () => go(beside.above ?? '', 'replace') } : {}) });
  if (!live.value) {
    const failed = <Part live={live} what={`this ${kind.noun}`}>{() => null}</Part>;
    return (
      <>
        <Head tab={kind.noun === 'event' ? 'Event' : 'Command'} title={<span class="mono">{id}</span>} />
        <section class="sec"><h2 class="vh">Details</h2><Elsewhere of="events" id={id} missing={missing}>{failed}</Elsewhere></section>
      </>
    );
  }
  return <Known kind={kind} read={live.value} live={live} beside={beside} />;
}

/** A record is read until nothing changes any more; taps and webhook endpoints may answer a little later than the owner. */
function pace(kind: Kind, { record: r, trace }: Pick<Read, 'record' | 'trace'>): number {
  const state = stands(kind, r);
  if (state === 'waits' || (state === 'ended' && shapeElsewhere(r, trace))) return 10 * second;
  return state === 'ended' && now.peek() - Date.parse(r.updatedAt) > 30 * second ? 0 : 2 * second;
}

/** Of an event that its owner has handled, and a tap or a webhook endpoint has not. */
function shapeElsewhere(r: Detail, trace: Read['trace']): Shape | undefined {
  const found = r.status === 'dispatched' && !(trace instanceof Problem) ? recordsOf(trace).filter((f) => f.id === r.id || f.copyOf === r.id) : [];
  return found.filter((f) => f.rank < 2).sort((a, b) => a.rank - b.rank)[0]?.shape;
}

function Known({ kind, read: { record: r, etag, trace }, live, beside }: { kind: Kind; read: Read; live: ReturnType<typeof useLive<Read>>; beside: { above?: string; below?: string } }): JSX.Element {
  const [before, setBefore] = useState<Detail>();
  const subscriptions = useSubscriptions(stands(kind, r) === 'ended' ? 0 : 5 * second).value;
  const owner = kind.noun === 'event' ? ownerOf(r, subscriptions) : undefined;
  const state = stands(kind, r);
  const moments = trace instanceof Problem ? [] : momentsOf(withoutCopies(trace, r.id), { ...r, exhausted: state === 'waits' });
  if (r.status === 'failed' && r.errorMessage && moments.length > 0 && !moments.some((m) => m.error)) { // it was put off without an attempt
    moments.push({ at: Date.parse(r.updatedAt), iso: r.updatedAt, shape: shapeOf(r), title: `Postponed by ${r.consumer}`, error: r.errorMessage, row: r.consumer });
  }
  const after = (refused?: Problem) => {
    setBefore(refused?.status === 412 ? r : undefined);
    live.again();
  };
  const act = (what: What) => () => decide(kind, what, r, { etag, after, paused: owner?.paused ? owner.name : undefined });
  const key = (what: What) => () => { if (!whyNot(kind, what, r) && mayFor(permissionOf(kind, what), [r.consumer])) act(what)(); };
  useKeys({ r: key('replay'), s: key('skip'), y: () => void copy(r.id, `the ${kind.noun} id`) });
  const button = (what: What, word: string, more: { icon?: 'replay' | 'skip' | 'person'; main?: boolean } = {}) => (
    <ActButton {...more} permission={permissionOf(kind, what)} of={[r.consumer]} not={whyNot(kind, what, r)} onClick={act(what)}>{word}</ActButton>
  );
  const deeds: What[] = ['replay', 'skip', 'done', 'fail', ...(kind.noun === 'command' ? ['running' as const] : [])];
  const lacking = new Set(deeds.map((what) => permissionOf(kind, what)).filter((permission) => !mayFor(permission, [r.consumer])));
  const reasons = new Set(deeds.flatMap((what) => (mayFor(permissionOf(kind, what), [r.consumer]) ? (whyNot(kind, what, r) ?? []) : [])));
  const noCopy = whyNoCopy(r);
  if (noCopy && !ofTeam()) reasons.add(noCopy);
  if (refusal()) reasons.add(refusal());
  if (lacking.size > 0) reasons.add(`${caller()} lacks ${list([...lacking])}.`);

  return (
    <>
      <Head
        tab={`${nameOf(r)}: ${wordOf(r)}`} shape={shapeElsewhere(r, trace) ?? shapeOf(r)} live={pace(kind, { record: r, trace }) > 0 ? live : undefined} text={<span role="status">{sentence(kind, r, subscriptions, trace instanceof Problem ? undefined : trace)}</span>}
        title={<>{r.type} {r.aggregateId && <span class="faint">for {r.aggregateType} {r.aggregateId}</span>}</>}
      >
        {beside.above && <a class="btn btn-quiet btn-icon" href={beside.above} aria-label="Previous in list" title="Previous (k)"><Icon name="left" /></a>}
        {beside.below && <a class="btn btn-quiet btn-icon" href={beside.below} aria-label="Next in list" title="Next (j)"><Icon name="right" /></a>}
      </Head>
      <Replacement of={r} />
      {state === 'waits' && <Holds sub={owner} eventId={r.id} />}
      {before && <Changed before={before} now={r} close={() => setBefore(undefined)} />}
      {moments.length > 1 && <Strip moments={moments} until={state === 'ended' ? undefined : now.value} />}
      <div class="cols cols-side">
        <div class="stack">
          <Payload of={r} />
          <section class="sec" aria-labelledby="life">
            <h2 class="vh" id="life">Timeline</h2>
            {trace instanceof Problem
              ? <Failed what="the timeline" error={trace} again={live.again} />
              : <><Life moments={moments} end={endOf(state, r)} /><Incomplete what={trace.incomplete} /></>}
          </section>
          <Tree id={r.id} traceId={r.traceId} trace={trace instanceof Problem ? undefined : trace} />
          <Headers of={r} />
        </div>
        <aside class="stack">
          <section class="sec acts" aria-labelledby="do">
            <h2 class="vh" id="do">Actions</h2>
            {button('replay', 'Replay', { icon: 'replay', main: state === 'waits' && !owner?.paused })}
            {button('skip', 'Skip…', { icon: 'skip' })}
          </section>
          {r.running?.canCancel && !r.running.pastTimeout && <section class="sec acts-more" aria-label="Its running handler"><CancelButtons run={r.running} of={[r.consumer]} after={live.again} /></section>}
          <section class="sec acts-more" aria-label="More actions">
            {kind.noun === 'event' && <ReplaceButton event={r} etag={etag} after={after} />}
            {kind.noun === 'command' && button('running', 'Take over…', { icon: 'person' })}
            {button('done', `Mark as handled…`)}
            {button('fail', 'Mark as failed…')}
            <ActButton permission={`${kind.permission}:create`} not={noCopy} onClick={() => show(<Write kind={kind} like={r} />)}>Write a copy…</ActButton>
            {[...reasons].map((why) => <small key={why}>{why}</small>)}
          </section>
          {((r.status === 'failed' && !isPostponed(r)) || (r.status === 'skipped' && r.errorCode)) && <SimilarFailures kind={kind} of={r} />}
          <Facts kind={kind} of={r} owner={owner} />
        </aside>
      </div>
    </>
  );
}

function endOf(state: ReturnType<typeof stands>, r: Detail): string | undefined {
  if (state === 'waits') return 'No attempts are left.';
  const wait = r.status === 'failed' && r.nextRetryAt ? Date.parse(r.nextRetryAt) - now.value : 0;
  return wait > 0 ? `Next ${isPostponed(r) ? 'delivery' : 'attempt'} in ${span(wait)}` : undefined;
}

function permissionOf(kind: Kind, what: What): string {
  return `${kind.permission}:${what === 'replay' || what === 'skip' ? what : 'update'}`;
}

/** What is different from what somebody decided about, so that they can decide anew. */
function Changed({ before, now: r, close }: { before: Detail; now: Detail; close: () => void }): JSX.Element {
  const changes = [
    wordOf(before) !== wordOf(r) && `its state changed from ${wordOf(before)} to ${wordOf(r)}`,
    before.retryCount !== r.retryCount && `its failed attempts went from ${before.retryCount} to ${r.retryCount}`,
    before.errorMessage !== r.errorMessage && r.errorMessage && `its error changed`,
  ].filter(Boolean);
  return (
    <Bar shape="failed" end={<button class="link" type="button" onClick={close}>Dismiss</button>}>
      Nothing was done, because the record changed in the meantime: {changes.length > 0 ? changes.join(', ') : 'it was updated elsewhere'}.
    </Bar>
  );
}

/** What could not be asked for the story. */
export function Incomplete({ what }: { what: readonly string[] | undefined }): JSX.Element | null {
  return what?.length ? <p class="faint">This timeline is incomplete. Missing: {what.join('; ')}.</p> : null;
}
