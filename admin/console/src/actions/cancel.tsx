import type { JSX } from 'preact';

import { api, ask, type Schemas } from '../api/client';
import { link } from '../router';
import { act, ActButton, type Deed } from './act';

type Run = Schemas['RunningHandler'];

function cancelRun(run: Run, skip: boolean, after: (() => void) | undefined): void {
  const done: Deed['done'] = { text: '', then: { word: 'View', go: link('events', run.eventId) } };
  const next = skip ? 'The event is skipped, and you can replay it later.' : 'The event then runs again. It loses no attempt, and keeps its order.';
  act({
    title: `Cancel ${run.eventType} in ${run.subscription}?`, button: skip ? 'Cancel and skip' : 'Cancel and retry', dismiss: 'Keep it running', danger: skip, reason: skip ? 'required' : 'optional',
    text: `This ends the context of the handler on ${run.instance}. ${next} A call that the handler has made may have taken effect.`,
    run: async ({ reason, key }) => {
      const answer = await ask(api.POST(`/api/v1/admin/outbox/events/{id}/${skip ? 'cancel-and-skip' : 'cancel'}`, {
        params: { path: { id: run.eventId }, header: { 'Idempotency-Key': key } }, body: { subscription: run.subscription, ...(reason ? { reason } : {}) },
      }));
      done.text = answer.text;
      done.bad = answer.code === 'running' || answer.code === 'unanswered';
    },
    done, ...(after ? { after } : {}),
  });
}

/** Ends a run's context. A run that is past its timeout has ignored that already. */
export function CancelButtons({ run, after }: { run: Run; after?: (() => void) | undefined }): JSX.Element | null {
  if (!run.canCancel || run.pastTimeout) return null;
  return (
    <>
      <ActButton icon="replay" permission="outbox:event:skip" onClick={() => cancelRun(run, false, after)}>Cancel and retry…</ActButton>
      {!run.tap && <ActButton icon="skip" permission="outbox:event:skip" onClick={() => cancelRun(run, true, after)}>Cancel and skip…</ActButton>}
    </>
  );
}
