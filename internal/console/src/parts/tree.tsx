import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { spend } from '../api/budget';
import { api, ask, Problem, type Schemas } from '../api/client';
import { type Live, useLive } from '../api/live';
import { everywhere, other, several, unanswered } from '../api/outboxes';
import { topicsConsumer } from '../pages/webhooks/endpoints';
import { link } from '../router';
import { may } from '../session';
import { now, second, span } from '../time';
import { count, gist, stateWord } from '../words';
import { OutboxTag } from './outboxes';
import { seesOnlyOwnEvents } from './owntrace';
import { Failed } from './states';
import { isPostponed, Mark, shapeOfState as shapeOf } from './status';
import { At } from './when';
import { type Open, Why } from './why';
import '../style/tree.css';

type Trace = Schemas['Trace'];
export type Step = Schemas['TraceNode'] & Open & { note?: string };
export type Steps = Omit<Schemas['TraceTree'], 'nodes'> & { nodes: Step[] };

const mostAtFirst = 40, mostIndents = 12, mostExplained = 5;

const startOf = (step: Step) => Date.parse(step.at ?? '');
const isOpen = (step: Step) => ['waiting', 'running', 'retrying', 'postponed'].includes(stateWord(step.state ?? ''));

/** Reads the tree of an id from all outboxes. Without an id it is empty. */
export function useTree(id: string, traceId?: string): Live<Steps> {
  return useLive<Steps>(`tree ${id}`, async (signal) => {
    if (!id || seesOnlyOwnEvents()) return { id, nodes: [] };
    if (!traceId && several.peek()) spend(); // the server asks the outboxes a second time, for the traces that it found
    const tree = await ask(api.GET('/api/v1/admin/outbox/trace/{id}/tree', { params: { path: { id }, query: traceId ? { traceId: [traceId] } : {} }, signal, ...everywhere() }));
    return { ...tree, nodes: await explained(tree.nodes.map((n) => (n.planned ? { ...n, state: 'postponed' } : n)), signal) };
  }, { every: pace, final: (e) => e.status === 404 });
}

/** Adds why steps wait, and which of them run. Only the list of events knows that, so it is asked for the latest requests. */
async function explained(steps: Step[], signal: AbortSignal): Promise<Step[]> {
  const hasRow = (s: Step) => s.kind === 'handler' && !s.tap && !s.ofCommand && isOpen(s);
  const traces = may('outbox:event:view') ? [...new Set(steps.filter(hasRow).map((s) => s.traceId))].slice(-mostExplained) : [];
  const pages = await Promise.all(traces.map((traceId) => (
    ask(api.GET('/api/v1/admin/outbox/events', { params: { query: { traceId, state: ['waiting', 'running'], limit: 200 } }, signal, ...everywhere() })).catch((e: unknown) => {
      if (e instanceof Problem) return { items: [] }; // the tree is of use without them
      throw e;
    })
  )));
  const events = new Map(pages.flatMap((page) => page.items).map((e) => [e.id, e]));
  const all = steps.map((s): Step => {
    const e = hasRow(s) ? events.get(s.recordId ?? '') : undefined;
    return e ? { ...s, waitReason: e.waitReason, running: e.running, outbox: e.outbox, state: e.running ? 'running' : isPostponed(e) ? 'postponed' : s.state } : s;
  });
  const onlyRuns = (request: Step) => all.every((s) => s.traceId !== request.traceId || s.kind === 'request' || !isOpen(s) || s.running);
  return all.map((s) => (s.kind === 'request' && isOpen(s) && traces.includes(s.traceId) && onlyRuns(s) ? { ...s, state: 'running' } : s));
}

/** Shows where events still wait at a webhook endpoint, which only the timeline knows. Keep it like withWaits of the command line. */
function withWaits(steps: readonly Step[], trace: Trace | undefined): Step[] {
  const waits = Map.groupBy(trace?.items.filter((i) => i.details?.['waitsFor']) ?? [], (i) => i.eventId);
  const waitsAt = (s: Step) => (s.kind === 'handler' && !s.tap ? (waits.get(s.recordId) ?? []) : []);
  const traces = new Set(steps.filter((s) => waitsAt(s).length > 0).map((s) => s.traceId));
  return steps.flatMap((s): Step[] => {
    const queued = waitsAt(s).map(({ subscription = '', details = {} }): Step => ({
      id: `${s.recordId ?? ''}/${subscription}`, parent: s.parent ?? '', depth: s.depth, kind: 'handler', traceId: s.traceId, tap: true, state: 'pending',
      name: String(details['waitsFor']).replace(/^webhook /, ''), note: `It ${String(details['why'])}.`,
    }));
    const looksDone = s.kind === 'request' ? traces.has(s.traceId) && ['', 'scheduled', 'handled', 'skipped'].includes(s.state ?? '') : queued.length > 0 && s.state === 'taps only';
    return [...queued.filter((step) => !steps.some((known) => known.id === step.id)), looksDone ? { ...s, state: 'pending' } : s];
  });
}

/** The tree on a record's page, which appears only if it has more than that record. */
export function Tree({ id, traceId, trace }: { id: string; traceId?: string | undefined; trace?: Trace | undefined }): JSX.Element | null {
  const hasCopy = trace?.items.some((i) => i.details?.['originalId']) ?? false; // a tap's copy is a record too
  return <Requests live={useTree(id, traceId)} least={traceId && !hasCopy ? 2 : 0} trace={trace} />;
}

/** The requests in which an id occurs: their events, the handlers, and the events that those wrote. */
export function Requests({ live, least = 0, trace }: { live: Live<Steps>; least?: number; trace: Trace | undefined }): JSX.Element | null {
  const tree = live.value;
  if (!tree) return live.error && live.error.status !== 404 ? <Failed what="the tree" error={live.error} again={live.again} /> : null;
  const records = tree.nodes.filter((n) => n.kind !== 'request' && n.kind !== 'handler');
  if (records.length < Math.max(least, 1) && unanswered(tree.asked).length === 0) return null;
  const requests: [Step, ...Step[]][] = [];
  for (const step of withWaits(tree.nodes, trace)) {
    if (step.depth === 0) requests.push([step]);
    else requests.at(-1)?.push(step);
  }
  return (
    <section class="sec tree" aria-labelledby="tree">
      <div class="sec-head"><h2 id="tree">Causes and effects</h2></div>
      {requests.map(([request, ...steps]) => <Request key={request.id} request={request} steps={steps} />)}
      {!!tree.incomplete?.length && <p class="faint">This tree is incomplete. Missing: {tree.incomplete.join('; ')}.</p>}
    </section>
  );
}

/** A tree is read often while a step is under way, and seldom after that, because a replay can still extend it. */
function pace(tree: Steps): number {
  const moves = (n: Step) => isOpen(n) || now.peek() - startOf(n) < 30 * second;
  return (tree.nodes.some(moves) ? 5 : 30) * second;
}

function Request({ request, steps }: { request: Step; steps: readonly Step[] }): JSX.Element {
  const [whole, setWhole] = useState(false);
  const most = whole ? steps.length : Math.max(mostAtFirst, steps.findIndex((s) => s.matches) + 2);
  const lastChild = new Map(steps.map((s) => [s.parent, s.id]));
  const scale = scaleOf(request, steps.slice(0, most));
  const goesOn: boolean[] = []; // for each ancestor of the step being drawn, and the step: whether a sibling follows
  return (
    <>
      <table aria-label={`Request ${request.traceId}`}>
        <caption>
          <span>Request <a class="link mono" href={link('find', { id: request.traceId })}>{request.traceId}</a></span>
          {request.state && <Mark shape={shapeOf(request.state)}>{stateWord(request.state)}</Mark>}
          <span class="dim">{request.at && <At at={request.at} />}{!!request.tookMs && `, ${span(request.tookMs)} from first to last step`}</span>
        </caption>
        <thead>
          <tr><th scope="col">Step</th><th scope="col" class="state-of">State</th><th scope="col" class="num">Waited</th><th scope="col" class="num">Took</th><th scope="col" class="when not-small"><span class="vh">Start</span></th></tr>
        </thead>
        <tbody>
          {steps.slice(0, most).map((step) => {
            goesOn.splice(step.depth - 1, Infinity, lastChild.get(step.parent) !== step.id);
            return <Row key={step.id} step={step} request={request} scale={scale} lines={linesOf(goesOn)} />;
          })}
        </tbody>
      </table>
      {steps.length > most && <p class="pager"><button class="link" type="button" onClick={() => setWhole(true)}>Show all {steps.length} steps</button></p>}
      {request.narrowed && <p class="faint">The request has other steps too. <a class="link" href={link('find', { id: request.traceId })}>Show the whole request</a></p>}
    </>
  );
}

/** The levels beyond the last indent share its line. The lines before it stay in their columns. */
function linesOf(goesOn: readonly boolean[]): boolean[] {
  const shared = goesOn.slice(mostIndents - 1);
  return shared.length === 0 ? [...goesOn] : [...goesOn.slice(0, mostIndents - 1), shared.includes(true)];
}

function Row({ step, request, scale, lines }: { step: Step; request: Step; scale: Scale; lines: readonly boolean[] }): JSX.Element {
  const note = step.note ?? noteOf(step);
  return (
    <tr class={step.matches ? 'is-asked' : ''} aria-current={step.matches ? 'true' : undefined}>
      <th scope="row">
        <div class="step">
          {lines.map((on, i) => <i key={i} class={`${on ? 'on' : ''} ${i === lines.length - 1 ? 'branch' : ''}`} />)}
          <span><span class="vh">Level {step.depth}: </span><Name of={step} />{note && <small>{note}</small>}{(step.waitReason ?? step.running) && <small><Why of={step} /></small>}</span>
        </div>
      </th>
      <td>{step.state && <Mark shape={shapeOf(step.state)}>{step.name === topicsConsumer && step.state === 'taps only' ? 'passed on' : stateWord(step.state)}</Mark>}</td>
      <td class="num dim">{!!step.waitedMs && span(step.waitedMs)}</td>
      <td class="num">{!!step.tookMs && span(step.tookMs)}</td>
      <td class="not-small"><Bar step={step} request={request} x={scale} /></td>
    </tr>
  );
}

function Name({ of: step }: { of: Step }): JSX.Element {
  const to = linkOf(step);
  if (step.kind === 'missing') return <a class="dim" href={to}>Cause not found</a>;
  if (step.kind === 'handler' && step.name === topicsConsumer) return <a href={to}>webhook endpoints</a>;
  if (step.kind === 'handler') return <><span class="faint">{step.name?.startsWith('endpoint ') || step.name?.startsWith('hook_') ? 'webhook' : step.tap ? 'tap' : 'handler'}</span> {to ? <a href={to}>{step.name}</a> : step.name}</>;
  return <>{step.ofCommand && <span class="faint">command </span>}<a href={to}><b>{step.name}</b></a> <span class="dim">for {step.aggregateType} {step.aggregateId}</span> <OutboxTag name={step.outbox} /></>;
}

export function linkOf(step: Step): string | undefined {
  if (!step.recordId) return undefined;
  if (step.kind === 'missing') return link('find', { id: step.recordId });
  const page = step.ofCommand ? 'commands' : step.state === 'scheduled' ? 'scheduled' : step.published ? 'published' : 'events';
  return link(page, step.recordId, { outbox: other(step.outbox) });
}

function noteOf(step: Step): string {
  if (step.kind === 'missing') return 'It was purged, or belongs to another trace or outbox.';
  if (step.notBefore) return `Due in ${span(Date.parse(step.notBefore) - now.value)}`;
  if (step.state === 'not copied') return 'The relay has yet to make its copy.';
  if (step.state === 'postponed') return gist(step.error ?? step.errorCode) || 'Later events of its aggregate wait for it.';
  if (!step.failures) return '';
  return step.errorCode ? `${count(step.failures, 'failed attempt')}: ${gist(step.error ?? step.errorCode)}` : `After ${count(step.failures, 'failed attempt')}`;
}

/** Turns milliseconds since a request's start into a percentage of the width. */
type Scale = (ms: number) => number;

/** The time between two moments gets room by its logarithm, so that one slow step does not shrink the others to dots. */
function scaleOf(request: Step, steps: readonly Step[]): Scale {
  const moments = steps.filter((s) => s.at && s.kind !== 'missing').flatMap((s) => {
    const start = Math.max(startOf(s) - startOf(request), 0);
    return [Math.max(start - (s.waitedMs ?? 0), 0), start, start + (s.tookMs ?? 0)];
  });
  const sorted = [...new Set([0, ...moments])].sort((a, b) => a - b);
  let whole = 0;
  const places = new Map(sorted.map((ms, i) => [ms, (whole += Math.log1p(ms - (sorted[i - 1] ?? 0)))]));
  return (ms) => 1 + (97 * (places.get(Math.max(ms, 0)) ?? 0)) / (whole || 1);
}

/** A step on its request's time scale: a line while it waited, a bar while it ran. */
function Bar({ step, request, x }: { step: Step; request: Step; x: Scale }): JSX.Element | null {
  if (!step.at || step.kind === 'missing') return null;
  const start = Math.max(startOf(step) - startOf(request), 0);
  const from = x(start);
  return (
    <svg class={`scale is-${step.state ? shapeOf(step.state) : 'pending'}`} role="img" aria-label={`${span(start)} after the first event`}>
      <title>{`${span(start)} after the first event`}</title>
      {!!step.waitedMs && <line x1={`${x(start - step.waitedMs)}%`} x2={`${from}%`} y1="7" y2="7" />}
      {step.kind === 'handler'
        ? <rect x={`${from}%`} y="3" width={`${Math.max(x(start + (step.tookMs ?? 0)) - from, 1)}%`} height="8" rx="1.5" />
        : <circle cx={`${from}%`} cy="7" r="2.5" />}
    </svg>
  );
}
