import { signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import { api, ask, Problem, type Schemas, sleep } from '../api/client';
import { close, Dialog, show } from '../frame/dialog';
import { newKey } from '../key';
import { type Shape, Sign } from '../parts/icon';
import { traceOfEvent } from '../parts/owntrace';
import { Bar } from '../parts/states';
import { link } from '../router';
import { now, second, span } from '../time';
import { Refused } from './act';

interface Trial {
  fingerprint: string;
  variant?: string | undefined;
  errorText?: string | undefined;
  status: 'failed' | 'skipped';
  /** Whose handler gets the event. */
  consumer: string;
  /** Its subscription is paused: the event would wait. */
  paused?: boolean;
  /** What to do next: when it succeeded, and when it failed again. */
  replayAll?: (() => void) | undefined;
  pause?: (() => void) | undefined;
  /** Others of its type are handled meanwhile: a pause would hold them up. */
  othersWork?: boolean;
  after: () => void;
}

interface Outcome { succeeded: boolean; at: number; variant: string | undefined }

/** How the last try of each group ended, by fingerprint. It decides what helps next. */
export const tried = signal<ReadonlyMap<string, Outcome>>(new Map());

/** Replays one event of a group, and shows what becomes of it. */
export function tryOne(trial: Trial): void {
  show(<Try {...trial} />);
}

type Event = Schemas['EventDetail'];
type Items = Schemas['Trace']['items'];

interface Progress {
  event: Event;
  /** Of a replay all traces carry the new one. */
  generation: number;
  items: Items;
}

function Try(trial: Trial): JSX.Element {
  const { fingerprint, consumer, after } = trial;
  const [progress, setProgress] = useState<Progress>();
  const [problem, setProblem] = useState<Problem>();
  const [none, setNone] = useState(false);

  useEffect(() => {
    const stop = new AbortController();
    const run = async () => {
      const found = await choose(trial, stop.signal);
      if (!found) {
        setNone(true);
        return;
      }
      const event = await replay(found.id);
      after();
      const generation = event.records?.find((r) => r.reason === reason)?.generation ?? 1;
      setProgress({ event, generation, items: [] });
      const last = await follow(event.id, stop.signal, (latest, items) => setProgress({ event: latest, generation, items }));
      tried.value = new Map(tried.value).set(fingerprint, { succeeded: last.status === 'dispatched', at: now.peek(), variant: trial.variant });
      after();
    };
    run().catch((e: unknown) => {
      if (stop.signal.aborted) return;
      if (!(e instanceof Problem)) throw e;
      setProblem(e);
    });
    return () => stop.abort();
    // eslint-disable-next-line react-hooks/exhaustive-deps -- one dialog tries one
  }, []);

  const status = progress?.event.status;
  const succeeded = status === 'dispatched';
  const failed = status === 'failed';
  const next = succeeded ? { word: 'Replay the rest…', go: trial.replayAll, main: true } : failed ? { word: `Pause ${consumer}…`, go: trial.pause, main: !trial.othersWork } : undefined;
  const hint = failed ? trial.othersWork && 'Other events are succeeding. A pause would stop them too.' : !succeeded && !problem && !none && trial.replayAll && 'If it succeeds, replay the rest.';
  return (
    <Dialog
      title={<span role="status">{title(progress?.event, none || problem !== undefined)}</span>}
      text={progress && <a class="link" href={link('events', progress.event.id)} onClick={close}>{progress.event.eventType}</a>}
      foot={<>
        <span class="hint">{hint}</span>
        <button class="btn" type="button" data-first onClick={close}>Close</button>
        {next?.go && <button class={`btn ${next.main ? 'btn-main' : ''}`} type="button" onClick={next.go}>{next.word}</button>}
      </>}
    >
      {none && <p class="dim">This group has no events left to try.</p>}
      {progress && <Steps {...progress} consumer={consumer} paused={trial.paused} />}
      {problem && <Refused problem={problem} />}
    </Dialog>
  );
}

function title(event: Event | undefined, over: boolean): string {
  if (!event) return over ? 'Nothing was replayed' : 'Trying one…';
  const name = event.aggregateId ?? event.id;
  if (event.status === 'dispatched') return `${name} succeeded`;
  if (event.status === 'failed') return `${name} failed again`;
  return event.status === 'skipped' ? `${name} was skipped` : `Trying ${name}`;
}

/** One that is exhausted loses nothing by another attempt; else the one that failed last. */
async function choose({ fingerprint, variant, errorText, status }: Trial, signal: AbortSignal): Promise<Schemas['Event'] | undefined> {
  for (const exhausted of status === 'failed' ? [true, undefined] : [undefined]) {
    const { items } = await ask(api.GET('/api/v1/admin/outbox/events', { params: { query: { fingerprint: [fingerprint], variant: variant ? [variant] : undefined, errorText, status: [status], exhausted, sort: 'failed', limit: 1 } }, signal }));
    if (items[0]) return items[0];
  }
  return undefined;
}

const reason = 'trial replay for its failure group';

function replay(id: string): Promise<Event> {
  return ask(api.POST('/api/v1/admin/outbox/events/{id}/replay', {
    params: { path: { id }, header: { 'Idempotency-Key': newKey() } }, body: { reason },
  }));
}

/** Asks until the event has an outcome: quickly at first, since most handlers are. */
async function follow(id: string, signal: AbortSignal, seen: (event: Event, items: Items) => void): Promise<Event> {
  for (let wait = 200; ; wait = Math.min(wait * 1.3, 2 * second)) {
    const params = { path: { id } };
    const event = await ask(api.GET('/api/v1/admin/outbox/events/{id}', { params, signal }));
    const trace = await traceOfEvent(id, signal);
    seen(event, trace.items);
    if (event.status !== 'pending' && event.status !== 'dispatching') return event;
    await sleep(wait, signal);
  }
}

function Steps({ event, generation, items, consumer, paused }: Progress & { consumer: string; paused: boolean | undefined }): JSX.Element {
  const of = (kind: Items[number]['kind']) => items.findLast((i) => i.kind === kind && i.details?.['generation'] === generation);
  const begun = Date.parse(items.findLast((i) => i.kind === 'audit')?.at ?? event.updatedAt);
  const message = of('message');
  const attempt = of('attempt');
  const over = event.status === 'dispatched' || event.status === 'failed';
  const waited = now.value - begun;
  const took = Number(attempt?.details?.['durationMs'] ?? NaN);
  const after = (at: string | undefined) => (at && Date.parse(at) > begun ? span(Date.parse(at) - begun) : '');
  return (
    <>
      <ol class="life">
        <Step shape="done" at="0 ms">Replayed</Step>
        {message || over ? <Step shape="done" at={after(message?.at)}>Sent to NATS</Step> : <Step shape="pending" at="">Waiting to be sent</Step>}
        {event.status === 'dispatched' && <Step shape="done" at={after(attempt?.at)} took={took}>{consumer} handled the event</Step>}
        {event.status === 'failed' && <Step shape="dead" at={after(attempt?.at)} took={took}>{consumer} failed<pre class="error-text">{event.errorMessage ?? event.errorCode}</pre></Step>}
        {event.status === 'dispatching' && event.lockedBy && <Step shape="running" at={after(event.lockedAt)}>{consumer} is handling the event</Step>}
      </ol>
      {!over && message && waited > 5 * second && (
        <Bar kind="is-info" shape="pending">{paused ? `${consumer} is paused. The event will be handled when it is resumed.` : `No result after ${span(waited)}. Closing this dialog does not stop the replay.`}</Bar>
      )}
    </>
  );
}

function Step({ shape, at, took = NaN, children }: { shape: Shape; at: string; took?: number; children: ComponentChildren }): JSX.Element {
  return <li><time>{at}</time><Sign shape={shape} /><span>{children}</span><span class="took">{!Number.isNaN(took) && span(took)}</span></li>;
}
