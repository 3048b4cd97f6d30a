import { signal } from '@preact/signals';
import type { JSX } from 'preact';

import { api, ask, inOutbox, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { findOutbox, other } from '../api/outboxes';
import { say } from '../frame/toast';
import { newKey } from '../key';
import { Icon } from '../parts/icon';
import { displayName } from '../parts/names';
import { At } from '../parts/when';
import { chosenOutbox, link } from '../router';
import { may, maySome, me } from '../session';
import { now, second, span } from '../time';
import { capital, count, number } from '../words';

export type Job = Schemas['Job'];

/** Jobs that were begun in this tab and are still shown where one works, each with the outbox that was chosen then. */
const begun = signal<readonly { job: Job; outbox: string }[]>([]);

export function follow(job: Job, outbox = chosenOutbox.value): void {
  begun.value = [...begun.value, { job, outbox }];
}

const deeds: Record<Job['kind'], [doing: string, did: string, noun: string]> = {
  'replay-events': ['replaying', 'replayed', 'event'], 'skip-events': ['skipping', 'skipped', 'event'],
  'fail-events': ['marking as failed', 'marked as failed', 'event'], 'dispatch-events': ['marking as handled', 'marked as handled', 'event'],
  'replay-commands': ['replaying', 'replayed', 'command'], 'skip-commands': ['skipping', 'skipped', 'command'],
  'fail-commands': ['marking as failed', 'marked as failed', 'command'], 'succeed-commands': ['marking as handled', 'marked as handled', 'command'],
  'erase-aggregate': ['erasing', 'erased', 'aggregate'], 'replay-webhooks': ['resending', 'resent', 'webhook'],
  'replay-dead-letters': ['replaying', 'replayed', 'dead letter'], 'discard-dead-letters': ['discarding', 'discarded', 'dead letter'],
};

/** The server counts what was already handled as refused, too. */
export function refusedOf(job: Job): number {
  return job.refusedCount - (job.alreadyHandled ?? 0);
}

/** "Replaying 1,281 events"; when it has ended "Replayed 1,281 events", "Replayed 9 of 1,281 events", "Nothing replayed" or "Stopped replaying". */
function titleOf(job: Job): string {
  const [doing, did, noun] = deeds[job.kind];
  if (job.result === 'refused') return refusedOf(job) > 0 ? `Nothing ${did}: ${count(refusedOf(job), noun)} refused` : `No replay needed: ${count(job.total, noun)} already handled`;
  if (job.result === 'partial') return capital(`${did} ${number(job.replayed)} of ${count(job.total, noun)}`);
  const verb = job.state === 'succeeded' ? did : job.state === 'cancelled' && !job.stopping ? `stopped ${doing}` : doing;
  return capital(`${verb} ${count(job.total, noun)}`);
}

/** How far a job is, and what of it came to nothing. alone says that this is the job's own page. */
export function JobView({ job, changed, namesOutbox, alone }: { job: Job; changed: () => void; namesOutbox?: boolean; alone?: boolean }): JSX.Element {
  const [, did] = deeds[job.kind];
  const running = job.state === 'running';
  const replayed = job.finishedAt ? job.replayed : job.done - job.refusedCount; // the server counts them at the end
  const handled = job.alreadyHandled ?? 0, refused = refusedOf(job);
  const page = link('jobs', job.id, { outbox: other(job.outbox) });
  const again = job.failedAgainTotal ?? job.failedAgain ?? 0;
  const elapsed = now.value - Date.parse(job.createdAt);
  const left = running && job.done > 0 && elapsed > second ? (elapsed / job.done) * (job.total - job.done) : 0;
  const control = async (to: 'pause' | 'resume' | 'cancel') => {
    try {
      await ask(api.POST(`/api/v1/admin/outbox/jobs/{id}/${to}`, { params: { path: { id: job.id }, header: { 'Idempotency-Key': newKey() } }, body: {} }));
    } catch (e) {
      say({ text: (e as Error).message, bad: true });
    }
    changed();
  };
  return (
    <div class="job">
      <div class="job-top">
        <a href={page}><b class={job.result === 'refused' && refused > 0 ? 'is-dead' : ''}>{titleOf(job)}</b></a>
        <span class="end">
          {job.undercounted && 'at least '}{number(job.result === 'refused' || job.result === 'partial' ? job.replayed + handled : job.done)} of {number(job.total)}{left > 0 && `, ${span(left)} left`}{job.state === 'paused' ? (job.stopping ? ', pausing' : ', paused') : job.stopping && ', cancelling'}
        </span>
        {(running || job.state === 'paused') && (may('outbox:job:update') || (maySome('outbox:job:update') && (!may('outbox:job:view') || job.by === me.value?.name))) && (
          <span class="btns">
            <button class="btn btn-quiet" type="button" onClick={() => void control(running ? 'pause' : 'resume')}>{running ? <><Icon name="pause" />Pause</> : 'Resume'}</button>
            <button class="btn btn-quiet" type="button" onClick={() => void control('cancel')}>Cancel</button>
          </span>
        )}
      </div>
      <p class="dim job-facts">
        <At at={job.createdAt} />{job.by && ` by ${job.by}`}{job.selection && `: ${displayName(job.selection)}`}{job.reason && <> <q>{job.reason}</q></>}
      </p>
      <progress class={job.finishedAt && again === 0 ? 'done' : ''} max={Math.max(job.total, 1)} value={job.finishedAt ? job.replayed + handled : job.done} aria-label={titleOf(job)} />
      <p class="faint">
        {job.undercounted && 'At least '}{number(replayed)} {did}
        {again > 0 && <>, of which <a class="link" href={page}><b class="is-failed">{number(again)} failed again</b></a></>}
        {job.pending ? `; ${number(job.pending)} waiting` : null}
        {handled > 0 && `; ${count(handled, 'was already handled, and needs', 'were already handled, and need')} no replay`}
        {refused > 0 && <>; <a class="link" href={page}>{number(refused)} refused</a></>}.
        {job.kind === 'skip-events' && job.finishedAt && replayed > 0 && !alone && <> <a class="link" href={page}>View or replay them</a>.</>}
        {namesOutbox && job.outbox && ` Outbox ${findOutbox(job.outbox)?.name ?? job.outbox}.`}
      </p>
    </div>
  );
}

function Followed({ job, outbox }: { job: Job; outbox: string }): JSX.Element {
  const live = useLive(job.id, (signal) => ask(api.GET('/api/v1/admin/outbox/jobs/{id}', { params: { path: { id: job.id } }, signal, ...inOutbox(outbox) })), { every: second, always: true });
  const latest = live.value ?? job;
  return (
    <li class="followed">
      <JobView job={latest} changed={live.again} namesOutbox={outbox !== chosenOutbox.value} />
      <button class="btn btn-quiet btn-icon" type="button" aria-label="Hide this job" onClick={() => (begun.value = begun.value.filter((b) => b.job.id !== job.id))}><Icon name="x" /></button>
    </li>
  );
}

/** The jobs that were begun here. Leaving the page leaves them alone. */
export function Followeds(): JSX.Element | null {
  if (begun.value.length === 0) return null;
  return <ul class="jobs" aria-label="Jobs you started">{begun.value.map((b) => <Followed key={b.job.id} {...b} />)}</ul>;
}
