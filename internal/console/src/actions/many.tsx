import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

import { api, ask, inOutbox, Problem, type Schemas, sleep } from '../api/client';
import { findOutbox, outboxes, several, shownOutbox } from '../api/outboxes';
import { close, closer, Dialog, show } from '../frame/dialog';
import { newKey } from '../key';
import { Bar, Loading } from '../parts/states';
import { chosenOutbox } from '../router';
import { clock, second, span } from '../time';
import { capital, count, doing, list, number, stateWord } from '../words';
import { Refused } from './act';
import { follow, type Job } from './jobs';

const base = '/api/v1/admin/outbox';

const kinds = {
  'replay events': { path: `${base}/events/replay-batch`, noun: 'event', verb: 'replay' },
  'skip events': { path: `${base}/events/skip-batch`, noun: 'event', verb: 'skip' },
  'fail events': { path: `${base}/events/fail-batch`, noun: 'event', verb: 'mark as failed' },
  'dispatch events': { path: `${base}/events/dispatch-batch`, noun: 'event', verb: 'mark as handled' },
  'replay commands': { path: `${base}/compensation-commands/replay-batch`, noun: 'command', verb: 'replay' },
  'skip commands': { path: `${base}/compensation-commands/skip-batch`, noun: 'command', verb: 'skip' },
  'fail commands': { path: `${base}/compensation-commands/fail-batch`, noun: 'command', verb: 'mark as failed' },
  'succeed commands': { path: `${base}/compensation-commands/succeed-batch`, noun: 'command', verb: 'mark as handled' },
  'replay dead letters': { path: `${base}/dead-letters/replay-batch`, noun: 'dead letter', verb: 'replay' },
  'discard dead letters': { path: `${base}/dead-letters/discard-batch`, noun: 'dead letter', verb: 'discard' },
} as const;

const past = { replay: 'replayed', skip: 'skipped', discard: 'discarded', 'mark as failed': 'marked as failed', 'mark as handled': 'marked as handled' } as const;

export type ManyKind = keyof typeof kinds;

/** Ids as they were selected, all that a job has skipped, or all that match a filter. */
export type Choice =
  | { ids: string[] } | { seqs: number[] } | { job: string }
  | { filter: Schemas['EventFilter'] | Schemas['CommandFilter'] | NonNullable<Schemas['DeadLetterBatch']['filter']> };

interface Many {
  kind: ManyKind;
  choice: Choice;
  /** "to mail", "with this error". */
  which?: string;
  /** What else to know before it is done. */
  note?: string | undefined;
  /** The outbox of the records, if it need not be the chosen one. */
  outbox?: string;
  /** It begins with all outboxes chosen. */
  everywhere?: boolean;
  /** It begins without a limit on the rate, because handlers may take the records first. */
  unpaced?: boolean;
  /** Throws a Problem if the choice is out of date. It runs after the preview, since the job refuses any later change. */
  check?: (signal: AbortSignal) => Promise<void>;
  after?: () => void;
}

/** Shows what would happen to how many, then has a job do it to just these. */
export function many(what: Many): void {
  show(<ManyDialog {...what} />);
}

type Preview = Schemas['BatchPreview'];

/** One outbox's share. It has no preview if the outbox did not answer. */
interface Part {
  outbox: string;
  preview?: Preview;
  begun?: boolean;
}

function sumOf(parts: readonly Part[]): Preview {
  const all = parts.flatMap((p) => p.preview ?? []);
  const sum = (field: 'count' | 'total' | 'examined' | 'refusedCount') => all.reduce((n, p) => n + p[field], 0);
  return { count: sum('count'), total: sum('total'), examined: sum('examined'), refusedCount: sum('refusedCount'), refused: all.flatMap((p) => p.refused),
    overtaken: all.reduce((n, p) => n + (p.overtaken ?? 0), 0), planned: all.reduce((n, p) => n + (p.planned ?? 0), 0) };
}

/** The outbox that a filter of dead letters names; '' if it covers all. */
function sourceOf(choice: Choice): string {
  return ('filter' in choice && 'source' in choice.filter ? choice.filter.source : undefined) ?? '';
}

function whyLeftOut({ refused, refusedCount }: Preview, replays: boolean): string {
  const real = refused.find((r) => !replays || stateWord(r.status ?? '') !== 'handled');
  if (!real && refused.length === refusedCount) return 'already handled: no replay is needed';
  return `will be refused: ${(real ?? refused[0])?.detail ?? 'their status does not allow it'}`;
}

/** Has the relay copy the published events that a filter means. The last answer says which it will not copy. */
async function awaitCopies(path: string, outbox: string, filter: Schemas['EventFilter'], signal: AbortSignal, progress: (left: number) => void): Promise<Preview> {
  for (let copyCursor: string | undefined; ;) {
    const answer = await ask(api.POST(path as `${typeof base}/events/skip-batch`, {
      body: { filter, dryRun: true, requestCopies: true, ...(copyCursor ? { copyCursor } : {}) }, signal, ...inOutbox(outbox),
    })) as Preview;
    progress(answer.copyCursor ? answer.withoutCopy ?? 0 : 0);
    copyCursor = answer.copyCursor;
    if (!copyCursor) return answer;
    await sleep(second / 2, signal);
  }
}

const paces = [5, 20, 100, undefined];
const typedFrom = 100;

function ManyDialog({ kind, choice, which = '', note, outbox: chosen = chosenOutbox.peek(), everywhere: inAll = false, unpaced, check, after }: Many): JSX.Element {
  const { path, noun, verb } = kinds[kind];
  const replays = verb === 'replay';
  const ofAll = noun === 'dead letter' && 'filter' in choice && !sourceOf(choice);
  const key = useRef(newKey());
  const [everywhere, setEverywhere] = useState(inAll);
  const [parts, setParts] = useState<Part[]>();
  const preview = parts && sumOf(parts);
  const silent = parts?.filter((p) => !p.preview).map((p) => p.outbox) ?? [];
  const [at, setAt] = useState(0);
  const [problem, setProblem] = useState<Problem>();
  const [perSecond, setPerSecond] = useState<number | undefined>(20);
  const [resetRetries, setReset] = useState(true);
  const [leaveOut, setLeaveOut] = useState(false);
  const [onlyFailures, setOnlyFailures] = useState(false);
  const [reason, setReason] = useState('');
  const [typed, setTyped] = useState('');
  const [busy, setBusy] = useState(false);
  const [uncopied, setUncopied] = useState<Record<string, number>>({});
  const copying = Object.values(uncopied).reduce((a, b) => a + b, 0);

  // The paths answer alike: a preview to a dry run, a job otherwise.
  const send = (outbox: string, body: object, signal?: AbortSignal) => ask(api.POST(path as `${typeof base}/events/replay-batch`, {
    body, params: { header: { 'Idempotency-Key': `${key.current}${outbox}` } }, ...inOutbox(outbox), ...(signal ? { signal } : {}),
  }));

  useEffect(() => {
    const stop = new AbortController();
    const names = everywhere ? (outboxes.peek() ?? []).map((o) => o.name) : [ofAll ? '' : chosen];
    const filter = noun === 'event' && !replays && 'filter' in choice ? choice.filter as Schemas['EventFilter'] : undefined;
    const selection = onlyFailures ? { filter: { ...filter, planned: false } } : choice;
    const partOf = async (outbox: string): Promise<Part> => {
      const progress = (left: number) => setUncopied((all) => ({ ...all, [outbox]: left }));
      const copies = filter?.state?.includes('waiting') ? await awaitCopies(path, outbox, filter, stop.signal, progress) : undefined;
      const answer = await send(outbox, { ...selection, dryRun: true }, stop.signal) as Preview;
      // If the wait left nothing out, the preview may still warn of events that were published meanwhile.
      return { outbox, preview: copies?.warning ? { ...answer, warning: copies.warning } : answer };
    };
    setUncopied({});
    const counted = names.map((outbox) => partOf(outbox).catch((e: unknown): Part => {
      if (everywhere && e instanceof Problem) return { outbox };
      throw e;
    }));
    Promise.all(counted).then(async (all) => {
      await check?.(stop.signal);
      key.current = newKey();
      setParts(all);
      setAt(Date.now());
      const n = sumOf(all).count;
      setPerSecond(unpaced || n <= 20 ? undefined : n > 20_000 ? 100 : 20);
    }).catch((e: unknown) => {
      if (e instanceof Problem) setProblem(e);
    });
    return () => stop.abort();
    // eslint-disable-next-line react-hooks/exhaustive-deps -- one dialog previews one choice
  }, [everywhere, onlyFailures]);

  // The fields come with the preview.
  useEffect(() => {
    if (parts) document.getElementById('many-why')?.focus();
  }, [parts]);

  const n = preview?.count ?? 0;
  const overtaken = preview?.overtaken ?? 0;
  const asksForPostponed = 'filter' in choice && 'planned' in choice.filter && choice.filter.planned;
  const mixesPostponed = !!preview?.planned && !asksForPostponed;
  const leaveOutOvertaken = leaveOut && overtaken > 0;
  const taken = leaveOutOvertaken ? n - overtaken : n;
  const word = !replays ? `${verb.split(' ')[0] ?? verb} ${n}` : taken > typedFrom ? String(taken) : '';
  const ready = preview !== undefined && taken > 0 && !busy && typed.trim().replaceAll(',', '') === word && (replays || reason.trim() !== '');
  const run = async () => {
    if (!ready) return;
    const done = closer();
    setBusy(true);
    setProblem(undefined);
    try {
      for (const part of parts?.filter((p) => p.preview?.count && !p.begun) ?? []) {
        const job = await send(part.outbox, {
          preview: part.preview?.preview, ...(perSecond ? { perSecond } : {}), ...(replays ? { resetRetries } : {}), ...(reason.trim() ? { reason: reason.trim() } : {}),
          ...(leaveOutOvertaken ? { leaveOutOvertaken } : {}),
        });
        part.begun = true;
        follow(job as Job, part.outbox);
      }
      done();
      after?.();
    } catch (e) {
      if (!(e instanceof Problem)) throw e;
      if (e.status >= 400 && e.status < 500) key.current = newKey();
      setProblem(e);
    } finally {
      setBusy(false);
    }
  };

  const home = noun === 'event' ? findOutbox(chosen) ?? outboxes.value?.find((o) => o.own) : findOutbox(sourceOf(choice));
  const where = everywhere || ofAll ? ' in all outboxes' : home ? ` in the outbox ${home.name}` : '';
  const whole = `${capital(verb)} ${preview ? count(taken, noun) : `${noun}s`}`;
  return (
    <Dialog
      title={preview && n === 0 ? `Nothing to ${verb}` : `${whole}${which && ` ${which}`}?`}
      text={preview && `Counted${several.value ? where : ''} at ${clock(at)}. Later matches are not included.`}
      onSubmit={() => void run()}
      foot={<>
        <span class="hint">{n > 0 && 'Runs as a background job. You can pause or cancel it.'}</span>
        <button class="btn" type="button" onClick={close}>{preview && n === 0 ? 'Close' : 'Cancel'}</button>
        <button class={`btn ${replays ? 'btn-main' : 'btn-danger'}`} disabled={!ready}>{busy ? doing(verb) : capital(`${verb} ${number(taken)}`)}</button>
      </>}
    >
      {!preview && !problem && (copying > 0 ? <p role="status">The relay is copying published events for the subscriber: {number(copying)} to go.</p> : <Loading rows={2} />)}
      {preview && (n > 0 || preview.refusedCount > 0) && (
        <div class="sum">
          {n > 0 && <><b>{number(taken)}</b><span>{replays ? 'will be replayed, oldest first' : `will be ${past[verb]}`}</span></>}
          {preview.refusedCount > 0 && <><b>{number(preview.refusedCount)}</b><span class="dim">{whyLeftOut(preview, replays)}</span></>}
          {preview.examined < preview.total && <><b /><span class="dim">Only the oldest {number(preview.examined)} were checked. Others may be refused too.</span></>}
        </div>
      )}
      {parts?.map((p) => p.preview?.warning && <Bar key={p.outbox} shape="failed">{everywhere && `${p.outbox}: `}{p.preview.warning}</Bar>)}
      {parts?.flatMap((p) => p.preview?.notes?.map((text) => <Bar key={p.outbox + text} kind="is-info">{everywhere && `${p.outbox}: `}{text}</Bar>))}
      {silent.length > 0 && <Bar kind="is-bad" shape="dead">Not included, because they did not answer: {list(silent)}.</Bar>}
      {noun === 'event' && several.value && 'filter' in choice && (
        <label class="opt"><input class="check" type="checkbox" checked={everywhere} disabled={busy} onChange={(e) => { setParts(undefined); setEverywhere(e.currentTarget.checked); }} />
          <span>In all outboxes<small>Otherwise those of {list((outboxes.value ?? []).filter((o) => o !== shownOutbox.value).map((o) => o.name))} are left out.</small></span>
        </label>
      )}
      {'filter' in choice && (mixesPostponed || onlyFailures) && (
        <label class="opt"><input class="check" type="checkbox" checked={onlyFailures} disabled={busy} onChange={(e) => { setParts(undefined); setOnlyFailures(e.currentTarget.checked); }} />
          <span>Leave out postponed events<small>Only events that have failed will be {past[verb]}.</small></span>
        </label>
      )}
      {'ids' in choice && mixesPostponed && <p class="dim">To leave them out, cancel, and select events in the tab Retrying or Exhausted.</p>}
      {overtaken > 0 && (
        <label class="opt"><input class="check" type="checkbox" checked={leaveOut} disabled={busy} onChange={(e) => setLeaveOut(e.currentTarget.checked)} />
          <span>Leave out {count(overtaken, `overtaken ${noun}`)}<small>An ordered subscriber has handled a later event of the same aggregate, so a replay may overwrite newer state.</small></span>
        </label>
      )}
      {note && n > 0 && <p class="dim">{note}</p>}
      {n > 0 && (
        <>
          {n > 1 && (
            <div class="field"><span id="many-pace">Rate</span>
              <div class="seg" role="group" aria-labelledby="many-pace">
                {paces.map((pace) => (
                  <button key={pace} type="button" aria-pressed={pace === perSecond} onClick={() => setPerSecond(pace)}>
                    {pace ? `${pace}/s, ${span(Math.max(n / pace, 1) * second)}` : 'No limit'}
                  </button>
                ))}
              </div>
            </div>
          )}
          {replays && (
            <label class="opt"><input class="check" type="checkbox" checked={resetRetries} onChange={(e) => setReset(e.currentTarget.checked)} />
              <span>Reset attempts<small>Without a reset, exhausted ones get only one more attempt.</small></span>
            </label>
          )}
          <div class="field"><label for="many-why">Reason{replays && <small> (optional)</small>}</label>
            <input class="input" id="many-why" data-first maxLength={1024} value={reason} onInput={(e) => setReason(e.currentTarget.value)} placeholder="Recorded in the audit log" />
          </div>
          {word && (
            <div class="field"><label for="many-word">{replays && `More than ${typedFrom}: type`}{!replays && 'Type'} <code>{word}</code> to confirm</label>
              <input class="input" id="many-word" autocomplete="off" value={typed} onInput={(e) => setTyped(e.currentTarget.value)} />
            </div>
          )}
        </>
      )}
      {problem && <Refused problem={problem} />}
    </Dialog>
  );
}
