import type { JSX } from 'preact';

import { ReplaySkipButton } from '../../actions/skips';
import { api, ask } from '../../api/client';
import { useLive } from '../../api/live';
import { Sign } from '../../parts/icon';
import { Part } from '../../parts/states';
import { At } from '../../parts/when';
import { link } from '../../router';
import { minute } from '../../time';
import { count, number } from '../../words';
import type { Group } from './groups';

/** The jobs that have skipped a group's events. One may have been a mistake, and the others not, so each has its own replay. */
export function Skips({ group: g, again }: { group: Group; again: () => void }): JSX.Element {
  const query = { fingerprint: g.fingerprint, errorText: g.errorText };
  const live = useLive(`skips ${JSON.stringify(query)} ${g.total}`, (signal) => ask(api.GET('/api/v1/admin/outbox/failure-groups/skips', { params: { query }, signal })), {
    // The answer reads the whole group. It changes without the total when a job stores its last step.
    every: ({ items }) => (g.total > 10_000 && items.every((s) => s.job.finishedAt) ? minute : minute / 12),
  });
  return (
    <section class="sec" aria-label="Skips">
      <Part live={live} what="the skips" rows={2}>{({ items, others }) => (
        <ul class="skips">
          {items.map(({ job, events }) => (
            <li class="need-s" key={job.id}>
              <Sign shape="skipped" />
              <div>
                <a class="link" href={link('jobs', job.id)}>{events < job.replayed && `${number(events)} of `}{count(Math.max(job.replayed, events), 'event')}</a>{' '}
                <span class="dim">skipped at <At at={job.createdAt} />{job.by && ` by ${job.by}`}{job.reason && <>: <q>{job.reason}</q></>}</span>
                <div class="btns"><ReplaySkipButton job={job} after={again} /></div>
              </div>
            </li>
          ))}
          {others > 0 && (
            <li class="need-s">
              <Sign shape="skipped" />
              <p class="dim">{count(others, 'event')} skipped singly or by an old job. To replay some, select them under View events.</p>
            </li>
          )}
        </ul>
      )}</Part>
    </section>
  );
}
