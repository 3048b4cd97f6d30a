import type { JSX } from 'preact';

import type { Schemas } from '../api/client';
import { outboxOf } from '../api/outboxes';
import { clock } from '../time';
import { ActButton } from './act';
import { many } from './many';

/** Replays exactly the events that a job has skipped. */
export function ReplaySkipButton({ job, after }: { job: Schemas['Job']; after: () => void }): JSX.Element {
  const replay = () => many({ kind: 'replay events', choice: { job: job.id }, outbox: outboxOf(job.outbox), which: `of the skip at ${clock(job.createdAt)}`, after });
  return (
    <ActButton icon="replay" permission="outbox:event:replay" not={!job.finishedAt && 'The job is still skipping events. Cancel it first.'} onClick={replay}>
      Replay this skip…
    </ActButton>
  );
}
