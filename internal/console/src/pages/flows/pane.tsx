import type { JSX } from 'preact';

import { act, ActButton } from '../../actions/act';
import { api, ask, askRecord, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import type { Message } from '../../api/payload';
import { Pane } from '../../parts/beside';
import { Copy } from '../../parts/copy';
import type { Shape } from '../../parts/icon';
import { Code } from '../../parts/json';
import { Elsewhere } from '../../parts/outboxes';
import { Part } from '../../parts/states';
import { Mark } from '../../parts/status';
import { whySentence } from '../../parts/why';
import { link, place } from '../../router';
import { caller } from '../../session';
import { clock, second } from '../../time';
import { count } from '../../words';
import { Life } from '../records/life';
import { entryLook, flagged, waited } from './states';
import '../../style/flows.css';
import '../../style/records.css';

type Flow = Schemas['FlowDetail'];

/** One flow: its steps, what an operator can do, and its history. */
export function FlowView({ id, changed }: { id: string; changed: () => void }): JSX.Element {
  const live = useLive(`flow ${id}`, (signal) => askRecord(api.GET('/api/v1/admin/outbox/flows/{id}', { params: { path: { id } }, signal })), { every: 2 * second });
  const flow = live.value?.value;
  const after = () => {
    live.again();
    changed();
  };
  return (
    <Pane
      name={flow ? `${flow.name} for ${flow.aggregateId}` : 'Flow'} title={flow && <>{flow.name} <span class="faint">for {flow.aggregateId}</span></>}
      text={flow && <p class="dim flow-text">{sentence(flow)}{flow.waitReason && <> {whySentence(flow.waitReason)}</>}</p>} back={{ href: link('flows', Object.fromEntries(place.value.query)), word: 'Flows' }} live={live}
    >
      <Elsewhere id={id} of="flows" missing={!flow && live.error?.status === 404}>
        <Part live={live} what="this flow">{({ value, etag }) => <Detail flow={value} etag={etag} after={after} />}</Part>
      </Elsewhere>
    </Pane>
  );
}

function sentence(f: Flow): string {
  const step = f.step ?? 'its last transaction';
  const due = f.dueAt ? clock(f.dueAt) : '';
  if (flagged(f)) return `Flagged: ${f.error ?? 'its books may not balance'}. Settle that, then resolve the flow.`;
  let next = f.steps.some((s) => s.name === f.step && s.kind === 'sleep') ? `It wakes at ${due}.` : `The deadline is ${due}.`;
  if (f.problem) next = `It is stalled: ${f.error ?? ''}. The next attempt is at ${due}.`;
  if (f.overdue) next = f.waitReason ? `It was due at ${due}.` : `It was due at ${due}: check the relay, and the service that runs the flow.`;
  switch (f.state) {
    case 'running': return `Waiting ${waited(f)} for ${step}. ${next}`;
    case 'undoing': return `Undoing ${step} for ${waited(f)}, because ${f.cause ?? ''}. ${next}`;
    case 'done': return `Done at ${clock(f.since)}.`;
    case 'undone': return `Undone, because ${f.cause ?? ''}.`;
    case 'dead': return `Dead for ${waited(f)}: ${f.error ?? ''}.`;
    case 'resolved': return `An operator resolved it at ${clock(f.since)}.`;
  }
}

const stepLooks: Record<string, [Shape, string]> = {
  pending: ['pending', 'not started'], waiting: ['running', 'waiting'], answered: ['running', 'answered'], done: ['done', 'done'], refused: ['failed', 'refused'],
  unknown: ['failed', 'no answer'], undoing: ['running', 'undoing'], undone: ['skipped', 'undone'], skipped: ['skipped', 'undo skipped'],
  not_needed: ['skipped', 'not needed'],
};

const requestLooks: Record<string, [Shape, string]> = {
  waiting: ['pending', 'is not handled yet'], retrying: ['failed', 'is being retried'], dead_letter: ['dead', 'is exhausted'], skipped: ['skipped', 'was skipped'],
  handled: ['done', 'was handled'],
};

function Request({ request: q, undo }: { request: Schemas['FlowRequest']; undo: boolean }): JSX.Element {
  const [shape, words] = requestLooks[q.state] ?? ['pending', q.state];
  return (
    <div class="flow-request">
      <Mark shape={shape}><a class="link" href={link('events', q.eventId)}>The {undo ? 'undo' : 'request'}</a> {words}</Mark>
      {q.error && <p class="mono">{q.error}</p>}
      <p class="dim">{q.advice}</p>
    </div>
  );
}

function about(s: Schemas['FlowStep']): string | undefined {
  if (s.or) return `or ${s.or.join(' or ')}`;
  if (s.kind === 'no_return') return 'nothing is undone after this';
  return s.awaits ? 'awaited event' : s.consumer && `by ${s.consumer}`;
}

function Step({ flow, step: s }: { flow: Flow; step: Schemas['FlowStep'] }): JSX.Element {
  const current = s.name === flow.step;
  const stuck = (current && flow.state === 'dead') || (flow.state === 'resolved' && s.status === 'undoing');
  const [shape, word] = stuck ? ['dead', flow.cause ? 'not undone' : 'failed'] as const : (stepLooks[s.status] ?? ['pending', s.status]);
  return (
    <li aria-current={current ? 'step' : undefined}>
      <span>{s.name} <span class="faint">{about(s)}</span></span>
      <Mark shape={shape}>{word}{current && ` for ${waited(flow)}`}</Mark>
      {s.request && <Request request={s.request} undo={s.status === 'undoing'} />}
    </li>
  );
}

function Detail({ flow, etag, after }: { flow: Flow; etag: string | undefined; after: () => void }): JSX.Element {
  const moments = flow.history.map((e) => ({ at: Date.parse(e.at), iso: e.at, row: '', title: e.summary, ...entryLook(e.kind), ...(e.eventId ? { to: ['events', e.eventId] as const } : {}) }));
  const data = (flow as Message).payloadText;
  return (
    <>
      {flow.steps.length > 0 && <ol class="flow-steps" aria-label="Steps">{flow.steps.map((s) => <Step key={s.name} flow={flow} step={s} />)}</ol>}
      {flow.actions.length > 0 && <Actions flow={flow} etag={etag} after={after} />}
      <section class="sec flow-history" aria-label="History">
        <h3>History</h3>
        <Life moments={moments} end={flow.omitted ? `${count(flow.omitted, 'entry was', 'entries were')} not kept` : undefined} />
      </section>
      <section class="sec" aria-label="Data">
        <h3>Data</h3>
        {data === undefined ? <p class="dim">{flow.withheld ? <>{caller()} lacks <code>{flow.withheld}</code>.</> : 'The data was erased.'}</p> : <Code text={data} />}
      </section>
      <dl class="kv">
        <dt>Id</dt><dd class="mono">{flow.id} <Copy text={flow.id} what="the flow id" /></dd>
        <dt>Aggregate</dt><dd><a class="link" href={link('find', { id: flow.aggregateId })}>{flow.aggregateType} {flow.aggregateId}</a></dd>
        {flow.traceId && <><dt>Trace</dt><dd class="mono"><a class="link" href={link('find', { id: flow.traceId })}>{flow.traceId}</a></dd></>}
      </dl>
    </>
  );
}

function Actions({ flow, etag, after }: { flow: Flow; etag: string | undefined; after: () => void }): JSX.Element {
  const name = `${flow.name} for ${flow.aggregateId}`;
  const step = flow.step ?? '';
  const params = (key: string) => ({ path: { id: flow.id }, header: { 'Idempotency-Key': key, ...(etag ? { 'If-Match': etag } : {}) } });
  const retry = () => act({
    title: `Retry ${name}?`, button: 'Retry', done: { text: `Retrying ${name}` }, after,
    text: flagged(flow) ? 'The service’s function Late is called for what has arrived. Without one, the flow stays flagged.' : `${flow.cause && step ? `The undo of ${step}` : step || 'The last transaction'} is tried again, with a new deadline. A participant that has already done the work does not repeat it.`,
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/flows/{id}/retry', { params: params(key), body: reason ? { reason } : {} })),
  });
  const decide = (path: 'undo' | 'skip-undo' | 'resolve', button: string, title: string, text: string, done: string) => () => act({
    title, button, text, danger: true, reason: 'required', done: { text: done }, after,
    run: ({ reason = '', key }) => ask(api.POST(`/api/v1/admin/outbox/flows/{id}/${path}`, { params: params(key), body: { reason } })),
  });
  const undo = decide('undo', 'Undo flow', `Undo ${name}?`, 'Its steps are undone in reverse order, the current one included. This cannot be stopped.', `Undoing ${name}`);
  const skip = decide('skip-undo', 'Skip undo', `Skip undoing ${step}?`, 'The effects of the step remain unless you have undone them manually. The earlier steps are then undone.', `Skipped the undo of ${step}`);
  const resolving = flagged(flow)
    ? 'The flag is cleared, and the flow is purged in time. Settle what it names first.'
    : 'The flow is closed as it stands. Nothing more is sent, and the service runs neither Done nor Undone. Finish its work manually.';
  const resolve = decide('resolve', 'Resolve flow', `Resolve ${name}?`, resolving, `Resolved ${name}`);
  const allows = (action: string) => flow.actions.includes(action);
  return (
    <div class="btns">
      {allows('retry') && <ActButton main={flow.state === 'dead' || flow.overdue === true || flow.steps.some((s) => s.request?.state === 'dead_letter')} icon="replay" permission="outbox:saga:replay" onClick={retry}>Retry</ActButton>}
      {allows('undo') && <ActButton permission="outbox:saga:undo" onClick={undo}>Undo flow…</ActButton>}
      {allows('skip') && <ActButton permission="outbox:saga:skip" onClick={skip}>Skip undo…</ActButton>}
      {allows('resolve') && <ActButton main={flagged(flow)} permission="outbox:saga:skip" onClick={resolve}>Resolve…</ActButton>}
    </div>
  );
}
