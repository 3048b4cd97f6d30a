import type { ComponentChildren, JSX } from 'preact';

import { ActButton } from '../actions/act';
import { JobView } from '../actions/jobs';
import { pause, resume } from '../actions/pause';
import { ping } from '../actions/ping';
import { api, ask, type Problem, type Schemas } from '../api/client';
import { type Live, useLive } from '../api/live';
import { overview, type Cause, type Overview as Answer } from '../frame/status';
import { Chart } from '../parts/chart';
import { type Shape, Sign } from '../parts/icon';
import { Head } from '../parts/head';
import { called, endpointOf, useSubscriptions } from '../parts/subscriptions';
import { Failed, Loading, Part } from '../parts/states';
import { At } from '../parts/when';
import { go, link } from '../router';
import { isOverdue, runbookOf } from '../runbook';
import { may } from '../session';
import { clock, minute, now, second, span } from '../time';
import { capital, count, number } from '../words';
import { type Endpoint, useEndpointNames } from './webhooks/endpoints';
import { sentenceOf } from './audit-words';

type Subscription = Schemas['Subscription'];

const shapes: Record<Answer['state'], Shape> = { ok: 'done', retrying: 'failed', attention: 'dead', away: 'dead' };

/** Is anything wrong, since when, where, and what do I press? */
export function Overview(): JSX.Element {
  const live = overview.value;
  const seen = may('outbox:subscription:view');
  const rates = useLive('rates', async (signal) => (seen ? ask(api.GET('/api/v1/admin/outbox/rates', { signal })) : { items: [] }), { every: 15 * second });
  const subs = useSubscriptions(2 * second);
  const endpoints = useEndpointNames(live?.value?.causes.some((c) => endpointOf(c.subscription)) ?? false);
  const o = live?.value;
  if (!live || !o) return <Nothing error={live?.error} again={live?.again} />;
  const causes = merge(o.causes).map((c) => named(c, endpoints));
  return (
    <>
      <Head tab={verdict(o, causes).replace(/\.$/, '')} shape={shapes[o.state]} title={<span role="status">{verdict(o, causes)}</span>} text={explain(o, causes)} live={live} />
      <Needs causes={causes} subscriptions={subs.value ?? []} again={() => { live.again(); subs.again(); }} />
      <Outboxes all={o.outboxes} />
      {!seen && <p class="dim">Your token may not see subscriptions: what flows, and how fast, is left out.</p>}
      {seen && <Part live={subs} what="the subscriptions">{(list) => <Flow relay={o.relay} subscriptions={list} causes={o.causes} rate={rates.value?.items.at(-1)} />}</Part>}
      {seen && <Rates live={rates} />}
      <div class="cols cols-2">
        {may('outbox:job:view') && <Jobs />}
        {may('outbox:audit:view') && <Audit />}
      </div>
    </>
  );
}

/** Before the first answer. */
function Nothing({ error, again }: { error: Problem | undefined; again: (() => void) | undefined }): JSX.Element {
  if (!error || !again) return <Loading />;
  return <><Head tab="Overview" title="Overview" /><Failed what="what is the matter" error={error} again={again} /></>;
}

/** The worst cause by its names, or what the server says of them all. */
function verdict(o: Answer, causes: readonly Cause[]): string {
  const first = causes[0];
  if (o.state !== 'attention' || !first) return o.verdict;
  return `${headline(first)}${first.since ? ` since ${clock(first.since)}` : ''}.`;
}

function explain(o: Answer, causes: readonly Cause[]): string {
  const needed = causes.filter((c) => c.needsPerson).length - (o.state === 'attention' ? 1 : 0);
  const others = causes.filter((c) => !c.needsPerson).length;
  const more = needed > 0 ? `${capital(count(needed, o.state === 'attention' ? 'other thing' : 'thing'))} ${needed === 1 ? 'needs' : 'need'} a person. ` : '';
  if (o.state === 'ok') return 'Nothing is lost, nothing waits for a person.';
  return more + (others > 0 && o.state !== 'retrying' ? `${capital(count(others, 'thing'))} ${others === 1 ? 'is' : 'are'} retried and may end by ${others === 1 ? 'itself' : 'themselves'}.` : '');
}

const mostShown = 8;

function Needs({ causes, subscriptions, again }: { causes: readonly Cause[]; subscriptions: readonly Subscription[]; again: () => void }): JSX.Element | null {
  if (causes.length === 0) return null;
  const rest = causes.slice(mostShown);
  return (
    <section class="sec" aria-labelledby="needs">
      <h2 class="vh" id="needs">What needs you</h2>
      <ol class="needs">{causes.slice(0, mostShown).map((c) => <Need key={keyOf(c)} cause={c} subscriptions={subscriptions} again={again} />)}</ol>
      {rest.length > 0 && <p>{count(rest.length, 'more cause')}: <a class="link" href={link('failures')}>all failures</a>.</p>}
    </section>
  );
}

/** Events of one type that fail for several reasons are one thing to whoever is on call. */
function merge(causes: readonly Cause[]): Cause[] {
  const by = Map.groupBy(causes, keyOf);
  return [...by.values()].map((all) => {
    const [first] = all as [Cause];
    if (all.length === 1) return first;
    const sum = (of: (c: Cause) => number | undefined) => all.reduce((n, c) => n + (of(c) ?? 0), 0);
    const since = all.flatMap((c) => c.since ?? []).sort()[0];
    return {
      ...first, count: sum((c) => c.count), exhausted: sum((c) => c.exhausted), ...(since ? { since } : {}), needsPerson: all.some((c) => c.needsPerson),
      fingerprint: undefined, error: `${first.error ?? ''} (and ${count(all.length - 1, 'other error')})`,
    };
  });
}

function keyOf(c: Cause): string {
  return [c.code, c.source, c.consumer, c.eventType, c.subscription, c.endpointId, isOverdue(c) && c.errorCode].join(' ');
}

/** A webhook endpoint is called by its name: the consumer's own handler may be well. */
function named(c: Cause, endpoints: ReadonlyMap<string, Endpoint>): Cause {
  const endpoint = endpointOf(c.subscription) && endpoints.get(c.subscription ?? '');
  return endpoint ? { ...c, consumer: endpoint.name } : c;
}

/** "mail fails: receipt.requested". */
function headline(c: Cause): string {
  if (c.code === 'events-failing') return `${c.consumer ?? ''} fails: ${c.eventType ?? ''}`;
  if (isOverdue(c)) return `Scheduled events for ${c.consumer ?? ''} are overdue`;
  if (c.code === 'events-waiting') return `Events for ${c.consumer ?? ''} wait for a handler`;
  if (c.code === 'subscription-paused') return `${c.subscription ?? ''} is paused`;
  if (c.code === 'commands-exhausted') return `${c.eventType ?? ''} failed for good`;
  return capital(c.text.replace(/\.$/, ''));
}

function Need({ cause: c, subscriptions, again }: { cause: Cause; subscriptions: readonly Subscription[]; again: () => void }): JSX.Element {
  const n = c.count ?? 0;
  const noun = { events: 'event', commands: 'command', saga: 'saga', subscription: 'message', webhook: 'event', relay: 'event', server: '' }[c.kind];
  return (
    <li class="need">
      <Sign shape={c.needsPerson ? 'dead' : 'failed'} label={c.needsPerson ? 'needs a person' : 'goes on by itself'} />
      <div><h3><a href={pageOf(c)}>{headline(c)}</a></h3> <a class="link" href={runbookOf(c)} target="_blank" rel="noreferrer">Runbook</a><p class={isOverdue(c) ? undefined : 'clip'} title={c.sampleError ?? c.error}>{isOverdue(c) ? c.text : c.code === 'endpoint-disabled' || !c.error ? 'What waits is not lost.' : [c.consumer, (c.variantCount ?? 0) > 1 && `${number(c.variantCount ?? 0)} different errors`, c.sampleError ?? c.error.replaceAll('*', '…')].filter(Boolean).join(' · ')}</p></div>
      <p class="fact">{c.since && <><b>{span(now.value - Date.parse(c.since))}</b><span>since {clock(c.since)}</span></>}</p>
      <p class="fact count">{n > 0 && <><b>{count(n, noun)}</b><span>{stateOf(c)}</span></>}</p>
      <div class="btns">{remedy(c, subscriptions, again)}</div>
    </li>
  );
}

function stateOf({ code, kind, count: n = 0, exhausted: dead = 0, needsPerson }: Cause): string {
  if (kind === 'saga' || (dead === 0 && needsPerson)) return n === 1 ? 'waits for a person' : 'wait for a person';
  if (code === 'events-waiting') return n === 1 ? 'waits' : 'wait';
  return dead === 0 ? 'retried by itself' : dead === n ? 'all exhausted' : `${number(dead)} exhausted`;
}

/** Where a cause is shown whole; events of another outbox in its own console. */
function pageOf(c: Cause): string {
  if (isOverdue(c)) return runbookOf(c); // no page lists scheduled events
  const there = (address: string) => (c.consoleUrl ? c.consoleUrl.replace(/\/$/, '') + '/' + address.slice(link().length) : address);
  switch (c.kind) {
    case 'events': return c.code === 'events-waiting' ? link('events', { status: 'pending', consumer: c.consumer }) : there(link('failures', { consumer: c.consumer, eventType: c.eventType, fingerprint: c.fingerprint }));
    case 'commands': return link('commands', { status: 'failed', consumer: c.consumer, commandType: c.eventType });
    case 'saga': return c.sagaId ? link('sagas', c.sagaId) : link('sagas', { outcome: 'dead' });
    case 'subscription': return link('subscriptions', c.subscription ?? '');
    case 'webhook': return link('webhooks', c.endpointId ?? '');
    default: return link('events', { status: 'pending' });
  }
}

/** The one thing that helps now. While events still fail, that is to pause their subscription: a replay only spends retries. */
function remedy(c: Cause, subscriptions: readonly Subscription[], again: () => void): ComponentChildren {
  const look = <a class="btn" href={pageOf(c)}>{c.kind === 'saga' ? 'Decide' : 'Look'}</a>;
  const sub = subscriptions.find((s) => s.name === c.subscription);
  if (c.kind === 'webhook') return <>{look}<ActButton icon="ping" permission="outbox:webhook-endpoint:update" onClick={() => void ping(c.endpointId ?? '', c.consumer ?? 'the endpoint').then(again)}>Ping it</ActButton></>;
  if (!sub) return look;
  if (sub.paused) return <>{look}<ActButton main permission="outbox:subscription:update" onClick={() => resume(sub.name, again, called(sub))}>Resume {called(sub)}</ActButton></>;
  return <>{look}{c.code === 'events-failing' && <ActButton icon="pause" main={c.needsPerson} permission="outbox:subscription:update" onClick={() => pause(sub.name, again, called(sub))}>Pause {called(sub)}</ActButton>}</>;
}

/** Services with databases of their own have consoles of their own. */
function Outboxes({ all }: { all: Answer['outboxes'] }): JSX.Element | null {
  const others = all.filter((o) => !o.own);
  if (others.length === 0) return null;
  return (
    <p class="dim">
      This console reads one outbox of {all.length}. Others: {others.map((o, i) => <span key={o.source}>{i > 0 && ', '}{o.consoleUrl ? <a class="link" href={o.consoleUrl}>{o.name ?? o.source}</a> : (o.name ?? o.source)}</span>)}.
    </p>
  );
}

const mostLanes = 5;
const laneHeight = 36;

interface Lane { name: string; href: string; waiting: number; failing: number; kind: 'bad' | 'slow' | 'off' | ''; word: ComponentChildren; processes: number | undefined }

/** Outbox, stream, a lane for each subscription: those in trouble first. */
function Flow({ relay, subscriptions, causes, rate }: { relay: Answer['relay']; subscriptions: readonly Subscription[]; causes: readonly Cause[]; rate: Schemas['Rate'] | undefined }): JSX.Element {
  const lanes = subscriptions.filter((s) => s.exists).map((s) => laneOf(s, causes)).sort((a, b) => rank(b) - rank(a) || b.waiting - a.waiting || a.name.localeCompare(b.name));
  const rest = lanes.slice(mostLanes);
  const shown = rest.length < 2 ? lanes : lanes.slice(0, mostLanes);
  if (rest.length >= 2) {
    shown.push({ name: `${rest.length} others`, href: link('subscriptions'), waiting: rest.reduce((n, l) => n + l.waiting, 0), failing: 0, kind: '', word: <span class="zero">0</span>, processes: undefined });
  }
  const height = shown.length * laneHeight;
  const unanswered = subscriptions.reduce((n, s) => n + s.lag + s.ackPending, 0);
  return (
    <section class="sec" aria-labelledby="flow">
      <div class="sec-head"><h2 id="flow">The way of an event</h2><span class="faint">now; every number opens its list</span></div>
      <div class="flow">
        <a class="stage" href={link('events', { status: 'pending' })}>
          <h3>Outbox</h3><b>{relay ? `${relay.pendingIsEstimated ? 'about ' : ''}${number(relay.pending)}` : '?'}</b><span>to be published</span>
          {relay && relay.pending > 0 && <span>oldest {span(relay.oldestUnpublishedSeconds * second)}</span>}
        </a>
        <svg class="pipe" viewBox="0 0 56 48" aria-hidden="true"><path d="M2 24H54" stroke-width="4" class={relay?.leaseHolder || !relay?.pending ? '' : 'off bad'} />{rate && <text x="28" y="14">{number(rate.written)}/min</text>}</svg>
        <a class="stage" href={link('subscriptions')}><h3>Stream</h3><b>{number(unanswered)}</b><span>not yet handled</span></a>
        <svg class="fan" viewBox={`0 0 72 ${height}`} preserveAspectRatio="none" height={height} aria-hidden="true">
          {shown.map((l, i) => <path key={l.name} class={l.kind} d={curve(height / 2, (i + 0.5) * laneHeight)} stroke-width={l.kind ? 1.5 : 2.5} />)}
        </svg>
        <table class="lanes">
          <thead><tr><th>Subscription</th><th class="wide-lane">Processes</th><th>Waiting</th><th>Failing</th></tr></thead>
          <tbody>
            {shown.map((l) => (
              <tr key={l.name}>
                <td class="clip"><a href={l.href}>{l.name}</a></td><td class="wide-lane">{l.processes === undefined ? '' : number(l.processes)}</td>
                <td><a href={l.href}>{l.waiting > 0 ? number(l.waiting) : <span class="zero">0</span>}</a></td><td>{l.word}</td>
              </tr>
            ))}
          </tbody>
        </table>
        <svg class="fan fan-in" viewBox={`0 0 72 ${height}`} preserveAspectRatio="none" height={height} aria-hidden="true">
          {shown.map((l, i) => l.kind !== 'bad' && l.kind !== 'off' && <path key={l.name} class={l.kind} d={curve((i + 0.5) * laneHeight, height / 2)} stroke-width={l.kind ? 1.5 : 2.5} />)}
        </svg>
        <a class="stage stage-last" href={link('events', { status: 'dispatched' })}><h3>Handled</h3><b>{rate ? number(rate.handled) : '…'}</b><span>in the last minute</span></a>
      </div>
    </section>
  );
}

function curve(from: number, to: number): string {
  return `M0 ${from}C39.6 ${from} 32.4 ${to} 72 ${to}`;
}

function rank(l: Lane): number {
  return { bad: 3, off: 2, slow: 1, '': 0 }[l.kind];
}

function laneOf(s: Subscription, causes: readonly Cause[]): Lane {
  const of = (c: Cause) => c.subscription === s.name || (s.kind === 'owner' && c.consumer !== undefined && s.consumers.includes(c.consumer));
  const dead = causes.filter((c) => c.code === 'events-failing' && of(c)).reduce((n, c) => n + (c.exhausted ?? 0), 0);
  const unattended = causes.some((c) => c.kind === 'subscription' && c.needsPerson && c.subscription === s.name);
  const base = { name: called(s), href: link('subscriptions', s.name), waiting: s.lag + s.ackPending, failing: s.parked, processes: s.processes };
  const failures = (text: string, shape: Shape) => <a class={`st is-${shape}`} href={link('failures', { consumer: s.consumers[0] })}><Sign shape={shape} />{text}</a>;
  if (s.paused) return { ...base, kind: 'off', word: <span class="st is-skipped"><Sign shape="skipped" />paused</span> };
  if (unattended) return { ...base, kind: 'bad', word: <span class="st is-dead"><Sign shape="dead" />no process</span> };
  if (dead > 0) return { ...base, kind: 'bad', word: failures(`${number(dead)} exhausted`, 'dead') };
  if (s.blockedKeys?.length) return { ...base, kind: 'slow', word: <a class="st is-failed" href={base.href}><Sign shape="failed" />{count(s.blockedKeys.length, 'key')} blocked</a> };
  if (s.parked > 0) return { ...base, kind: 'slow', word: failures(`${number(s.parked)} retried`, 'failed') };
  return { ...base, kind: '', word: <span class="zero">0</span> };
}

/** What subscriptions did in the last hour, minute by minute. */
function Rates({ live }: { live: Live<Schemas['RateList']> }): JSX.Element {
  return (
    <section class="sec" aria-labelledby="rates">
      <div class="sec-head"><h2 id="rates">The last hour</h2><span class="faint not-small">drag over a chart to see the events of that time</span></div>
      <Part live={live} what="the rates">{({ items }) => {
        const last = items.at(-1);
        if (!last) return <p class="dim">The first minute is being counted.</p>;
        const at = items.map((r) => Date.parse(r.at) / second);
        const range = (status?: string) => (from: Date, to: Date) => go(link('events', { createdFrom: from.toISOString(), createdTo: to.toISOString(), status }));
        return (
          <div class="cols cols-3">
            <Chart
              label="Events written and handled in each minute" unit="a minute" at={at} onRange={range()} title={<><a href={link('events')}><b>{number(last.written)}</b> written</a> <a href={link('subscriptions')}><b>{number(last.handled)}</b> handled</a></>}
              lines={[{ word: 'written', values: items.map((r) => r.written), kind: 'area', colour: '--accent' }, { word: 'handled', values: items.map((r) => r.handled), kind: 'dashed', colour: '--text-3' }]}
            />
            <Chart
              label="Events that were failing at the end of each minute" unit="at a time" at={at} onRange={range('failed')} title={<a href={link('failures')}><b>{number(last.failing)}</b> between retries</a>}
              lines={[{ word: 'failing', values: items.map((r) => r.failing), kind: 'bars', colour: '--failed-fill' }]}
            />
            <Chart
              label="Messages that waited at the end of each minute" unit="at a time" at={at} title={<a href={link('subscriptions')}><b>{number(last.lag)}</b> waiting in the stream</a>}
              lines={[{ word: 'waiting', values: items.map((r) => r.lag), kind: 'area', colour: '--accent' }]}
            />
          </div>
        );
      }}</Part>
    </section>
  );
}

function Jobs(): JSX.Element {
  const live = useLive('jobs', (signal) => ask(api.GET('/api/v1/admin/outbox/jobs', { params: { query: { limit: 5 } }, signal })));
  return (
    <section class="sec" aria-labelledby="work">
      <div class="sec-head"><h2 id="work">At work</h2><a class="link end" href={link('jobs')}>Jobs</a></div>
      <Part live={live} what="the jobs" rows={2}>{({ items }) => {
        const fresh = items.filter((j) => !j.finishedAt || now.value - Date.parse(j.finishedAt) < 10 * minute);
        return fresh.length ? <div class="jobs">{fresh.map((j) => <JobView key={j.id} job={j} changed={live.again} />)}</div> : <p class="dim">No job runs.</p>;
      }}</Part>
    </section>
  );
}

function Audit(): JSX.Element {
  const live = useLive('audit', (signal) => ask(api.GET('/api/v1/admin/outbox/audit', { params: { query: { limit: 5, outcome: 'ok' } }, signal })));
  return (
    <section class="sec" aria-labelledby="people">
      <div class="sec-head"><h2 id="people">What people did</h2><a class="link end" href={link('audit')}>Audit</a></div>
      <Part live={live} what="the audit log" rows={2}>{({ items }) => items.length
        ? <ul class="log">{items.map((e) => <li key={e.seq}><At at={e.at} /><span class="clip">{sentenceOf(e)}</span></li>)}</ul>
        : <p class="dim">Nothing yet.</p>}
      </Part>
    </section>
  );
}
