import type { ComponentChildren, JSX } from 'preact';

import { act, ActButton } from '../actions/act';
import { api, askRecord, ask, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { Pane } from '../parts/beside';
import { Copy } from '../parts/copy';
import { Elsewhere } from '../parts/outboxes';
import { Part } from '../parts/states';
import { Mark } from '../parts/status';
import { At } from '../parts/when';
import { link, place } from '../router';
import { clock, second, span } from '../time';
import { count, list } from '../words';

type Saga = Schemas['SagaDetail'];
type Step = Schemas['SagaStep'];

/** What a saga is about, such as an order. If nothing says so, the end of its id tells it from the others. */
export function subjectOf(s: Schemas['Saga']): string {
  return s.workId ?? s.aggregateId ?? `…${s.id.slice(-6)}`;
}

/** One saga: forward down the left, back up the right. */
export function SagaView({ id, changed }: { id: string; changed: () => void }): JSX.Element {
  const live = useLive(`saga ${id}`, (signal) => askRecord(api.GET('/api/v1/admin/outbox/sagas/{id}', { params: { path: { id } }, signal })), { every: 2 * second });
  const saga = live.value?.value;
  const after = () => {
    live.again();
    changed();
  };
  const query = Object.fromEntries(place.value.query);
  return (
    <Pane
      name={saga ? `${saga.name} ${subjectOf(saga)}, started ${clock(saga.createdAt)}` : 'Saga'} title={saga && <>{saga.name} {subjectOf(saga)} <span class="faint">started {clock(saga.createdAt)}</span></>}
      text={saga && <p class="dim">{sentence(saga)}</p>} back={{ href: link('sagas', query), word: 'Sagas' }} live={live}
    >
      <Elsewhere of="sagas" id={id} missing={!saga && live.error?.status === 404}>
        <Part live={live} what="this saga">{({ value, etag }) => <Detail saga={value} etag={etag} after={after} />}</Part>
      </Elsewhere>
    </Pane>
  );
}

function Detail({ saga, etag, after }: { saga: Saga; etag: string | undefined; after: () => void }): JSX.Element {
  const stuck = stuckOf(saga);
  const header = (key: string) => ({ 'Idempotency-Key': key, ...(etag ? { 'If-Match': etag } : {}) });
  const replay = () => act({
    title: `Retry undoing ${saga.name} ${subjectOf(saga)}?`, button: 'Retry undo',
    text: `The undo of ${list(stuck.map((s) => s.code))} runs again, and its attempts are reset. Steps that are already undone are not affected.${saga.replayWarning ? ` ${saga.replayWarning}` : ''}`,
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/sagas/{id}/replay', { params: { path: { id: saga.id }, header: header(key) }, body: reason ? { reason } : {} })),
    done: { text: `Retrying the undo of ${saga.name}` }, after,
  });
  const skip = (step: Step) => act({
    title: `Skip undoing ${step.code}?`, button: 'Skip step', danger: true, reason: 'required',
    text: 'Its undo will not run again. The effects of the step remain unless you have undone them manually.',
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/sagas/{id}/skip-step', { params: { path: { id: saga.id }, header: header(key) }, body: { step: step.step, ...(reason ? { reason } : {}) } })),
    done: { text: `Skipped ${step.code} of ${saga.name}` }, after,
  });
  const undone = saga.outcome !== 'committed' && saga.outcome !== 'running';
  return (
    <>
      <div class="saga">
        <span class="h" /><span class="h">Step</span><span class="h" /><span class="h">{undone ? 'Undo' : ''}</span>
        {saga.steps.map((s, i) => (
          <>
            <span class="no">{s.step}</span>
            <div class="way"><Forward step={s} /></div>
            <span class="mid" aria-hidden="true">{undone && <Way first={i === 0} last={i === saga.steps.length - 1} />}</span>
            <div class="way">{undone && <Back step={s} />}</div>
          </>
        ))}
      </div>
      {stuck.length > 0 && (
        <div class="btns">
          <ActButton main icon="replay" permission="outbox:saga:replay" onClick={replay}>Retry undo</ActButton>
          {stuck.map((s) => <ActButton key={s.step} permission="outbox:saga:skip" onClick={() => skip(s)}>Skip {s.code}…</ActButton>)}
        </div>
      )}
      <dl class="kv">
        <dt>Id</dt><dd class="mono">{saga.id} <Copy text={saga.id} what="the saga id" /></dd>
        {saga.traceId && <><dt>Trace</dt><dd class="mono"><a class="link" href={link('find', { id: saga.traceId })}>{saga.traceId}</a></dd></>}
        {saga.owner && <><dt>Process</dt><dd>{saga.owner}</dd></>}
      </dl>
      <p><a class="link" href={link('find', { id: saga.id })}>View timeline</a></p>
    </>
  );
}

/** Steps whose compensation was given up. */
function stuckOf(s: Saga): readonly Step[] {
  return s.steps.filter((step) => step.state === 'DEAD');
}

function sentence(s: Saga): string {
  const refused = s.steps.find((step) => step.state === 'NOT_APPLIED');
  const why = refused ? `Step ${refused.step} was rejected at ${clock(refused.updatedAt)}, so the earlier steps must be undone. ` : s.cause ? `Aborted: ${s.cause}. ` : '';
  switch (s.outcome) {
    case 'running': return 'This saga is running.';
    case 'committed': return s.steps.length === 0 ? 'Committed without calling another service.' : `${count(s.steps.length, 'step')} succeeded${s.settledAt ? ` in ${span(Date.parse(s.settledAt) - Date.parse(s.createdAt))}` : ''}.`;
    case 'aborting': return why + (s.dueAt ? `The next attempt is at ${clock(s.dueAt)}.` : '');
    case 'compensated': return why + 'No effects remain.';
    case 'dead': return why + `${list(stuckOf(s).map((x) => x.code))} could not be undone after ${count(s.attempts, 'attempt')}. The effects remain.`;
  }
}

function Line({ children }: { children: ComponentChildren }): JSX.Element {
  return <p class="faint">{children}</p>;
}

function Forward({ step: s }: { step: Step }): JSX.Element {
  if (s.state === 'NOT_APPLIED') return <><Mark shape="failed">{s.code}</Mark><Line>{s.error || 'rejected'}</Line></>;
  if (s.state === 'PENDING') return <><Mark shape="running">{s.code}</Mark><Line>{s.answered ? <At at={s.createdAt} /> : 'outcome unknown'}</Line></>;
  return <><Mark shape="done">{s.code}</Mark><Line><At at={s.createdAt} />{!s.answered && ', response lost'}</Line></>;
}

function Back({ step: s }: { step: Step }): JSX.Element {
  const tried = s.attempts > 1 && `. ${count(s.attempts, 'attempt')}.`;
  switch (s.state) {
    case 'NOT_APPLIED': return <Line>Nothing to undo</Line>;
    case 'COMPENSATED': return <><Mark shape="done">undone</Mark><Line><At at={s.updatedAt} /></Line></>;
    case 'SKIPPED': return <><Mark shape="skipped">skipped</Mark><Line>{s.error}</Line></>;
    case 'DEAD': return <><Mark shape="dead">not undone</Mark><Line>{s.error}{tried} Last attempt at <At at={s.updatedAt} /></Line></>;
    case 'FAILED': return <><Mark shape="failed">retrying</Mark><Line>{s.error}{tried}</Line></>;
    case 'COMPENSATING': return <Mark shape="running">undoing</Mark>;
    default: return <Mark shape="pending">waiting</Mark>;
  }
}

/** The line that goes down, turns below the last step, and comes up again. */
function Way({ first, last }: { first: boolean; last: boolean }): JSX.Element {
  const d = last ? 'M10 0V30C10 56 30 56 30 30V0' : first ? 'M10 14V80M30 14V80M25 22l5-8 5 8' : 'M10 0V80M30 0V80';
  return <svg viewBox="0 0 40 80" preserveAspectRatio="none"><path d={d} /></svg>;
}
