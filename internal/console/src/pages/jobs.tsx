import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';

import { type Job, JobView, refusedOf } from '../actions/jobs';
import { ReplaySkipButton } from '../actions/skips';
import { api, ask } from '../api/client';
import { useLive } from '../api/live';
import { Pager } from '../parts/filters';
import { Head } from '../parts/head';
import { Part, State } from '../parts/states';
import { At } from '../parts/when';
import { go, link, place } from '../router';
import { may, maySome } from '../session';
import { second } from '../time';
import { count, stateWord } from '../words';
import { AuditLog, useAuditLog } from './audit';
import { FailedAgain } from './failed-again';
import { JobEvents } from './job-events';

/** What is at work, and who did what. */
export function Jobs({ id }: { id: string | undefined }): JSX.Element {
  if (id) return <OneJob id={id} />;
  return maySome('outbox:job:view') || !may('outbox:audit:view') ? <AllJobs /> : <ToAudit />;
}

/** Jobs and the audit log share a menu entry. */
function ToAudit(): null {
  useEffect(() => go(link('audit'), 'replace'), []);
  return null;
}

function AllJobs(): JSX.Element {
  const cursor = place.value.query.get('cursor') ?? undefined;
  const live = useLive(`jobs ${cursor ?? ''}`, (signal) => ask(api.GET('/api/v1/admin/outbox/jobs', { params: { query: { limit: 10, ...(cursor ? { cursor } : {}) } }, signal })), { every: 2 * second });
  return (
    <>
      <Head tab="Jobs and audit" title="Jobs and audit" text={live.value && !cursor && atWork(live.value.items)} live={live} />
      <section class="sec" aria-labelledby="jobs">
        <h2 class="vh" id="jobs">Jobs</h2>
        <Part live={live} what="the jobs" rows={3}>{({ items, nextCursor }) => items.length === 0
          ? <State shape="done" title="No jobs"><p>Bulk replays and skips appear here.</p></State>
          : <><div class="jobs">{items.map((j) => <JobView key={j.id} job={j} changed={live.again} namesOutbox={items.some((other) => other.outbox && other.outbox !== j.outbox)} />)}</div><Pager next={nextCursor}>Newest first</Pager></>}
        </Part>
      </section>
      {may('outbox:audit:view') && !cursor && <Latest />}
    </>
  );
}

function atWork(jobs: readonly Job[]): string {
  const paused = jobs.filter((j) => j.state === 'paused' && !j.stopping).length;
  const works = jobs.filter((j) => !j.finishedAt).length - paused;
  const running = works === 0 ? 'No jobs are running.' : `${count(works, 'job is', 'jobs are')} running in the background.`;
  return paused === 0 ? running : `${running} ${count(paused, 'job is', 'jobs are')} paused.`;
}

function Latest(): JSX.Element {
  return (
    <section class="sec" aria-labelledby="log">
      <div class="sec-head"><h2 id="log">Recent activity</h2><a class="link end" href={link('audit')}>View audit log</a></div>
      <AuditLog live={useAuditLog(10)} />
    </section>
  );
}

function OneJob({ id }: { id: string }): JSX.Element {
  const live = useLive(`job ${id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/jobs/{id}', { params: { path: { id } }, signal })), { every: second });
  return (
    <>
      <Head tab="Job" title="Job" live={live} text={<a class="link" href={link('jobs')}>All jobs</a>} />
      <Part live={live} what="this job">{(job) => (
        <>
          <JobView job={job} changed={live.again} alone />
          {hasSkipped(job) && <div class="btns"><ReplaySkipButton job={job} after={live.again} /></div>}
          <dl class="kv">
            <dt>Started</dt><dd><At at={job.createdAt} />{job.by && ` by ${job.by}`}</dd>
            {job.outbox && <><dt>Outbox</dt><dd>{job.outbox}</dd></>}
            {job.finishedAt && <><dt>Finished</dt><dd><At at={job.finishedAt} /></dd></>}
            {job.perSecond ? <><dt>Rate</dt><dd>{job.perSecond} per second</dd></> : null}
          </dl>
          {job.failedAgainTotal ? <FailedAgain job={job.id} total={job.failedAgainTotal} /> : null}
          {hasSkipped(job) && <JobEvents job={job} />}
          <Refusals job={job} />
        </>
      )}</Part>
    </>
  );
}

function hasSkipped(job: Job): boolean {
  return job.kind === 'skip-events' && job.replayed > 0;
}

function Refusals({ job }: { job: Job }): JSX.Element | null {
  const listed = job.refused?.filter((r) => !job.alreadyHandled || stateWord(r.status ?? '') !== 'handled') ?? [];
  if (listed.length === 0) return null;
  return (
    <section class="sec" aria-labelledby="refused">
      <div class="sec-head"><h2 id="refused">Refused</h2>{refusedOf(job) > listed.length && <span class="faint">first {listed.length}</span>}</div>
      <div class="scroll-x">
        <table class="table">
          <thead><tr><th>Id</th><th>Reason</th></tr></thead>
          <tbody>{listed.map((r) => <tr key={r.id}><td class="mono"><a class="link" href={link('find', { id: r.id })}>{r.id}</a></td><td class="dim">{r.detail}</td></tr>)}</tbody>
        </table>
      </div>
    </section>
  );
}
