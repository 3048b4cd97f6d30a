import type { JSX } from 'preact';

import { api, ask, inOutbox, type Schemas } from '../api/client';
import { outboxOfEvent } from '../api/outboxes';
import { link } from '../router';
import { second, span } from '../time';
import { act, ActButton, type Deed } from './act';
import { eventName } from './records';

type Run = Schemas['RunningHandler'];

/** "receipt.requested for order O-1". The end of the event's id tells apart the runs that would have the same name. */
export function runName(run: Run, all: readonly Run[] = []): string {
  const name = eventName(run);
  const ambiguous = !run.aggregateId || all.some((r) => r.eventId !== run.eventId && eventName(r) === name);
  return ambiguous ? `${name} …${run.eventId.slice(-6)}` : name;
}

function resultOf({ run, text, ifDead }: Schemas['CancelledRun']): string {
  if (!ifDead) return text;
  const when = ifDead.noProcess ? `once a process runs ${run.subscription}` : ifDead.withinSeconds > 0 ? `within ${span(ifDead.withinSeconds * second)}` : 'now';
  return `Process ${run.instance} has not answered. If it has died, the event runs again ${when}.`;
}

function cancelRun(run: Run, name: string, skip: boolean, after: (() => void) | undefined): void {
  const done: Deed['done'] = { text: '', then: { word: 'View', go: link('events', run.eventId) } };
  const next = skip ? 'The event is skipped, and you can replay it later.' : 'The event then runs again. It loses no attempt, and keeps its order.';
  act({
    title: `Cancel ${name} in ${run.subscription}?`, button: skip ? 'Cancel and skip' : 'Cancel and retry', dismiss: 'Keep it running', danger: skip, reason: skip ? 'required' : 'optional',
    text: `This ends the context of the handler on ${run.instance}. ${next} A call that the handler has made may have taken effect.`,
    run: async ({ reason, key }) => {
      // A subscriber runs the events of all outboxes, and only an event's own outbox can skip it.
      const where = skip && inOutbox(await outboxOfEvent(run.eventId));
      const answer = await ask(api.POST(`/api/v1/admin/outbox/events/{id}/${skip ? 'cancel-and-skip' : 'cancel'}`, {
        params: { path: { id: run.eventId }, header: { 'Idempotency-Key': key } }, body: { subscription: run.subscription, ...(reason ? { reason } : {}) }, ...where,
      }));
      done.text = resultOf(answer);
      done.bad = answer.code === 'running' || answer.code === 'unanswered';
    },
    done, ...(after ? { after } : {}),
  });
}

/** Ends a run's context. A run that is past its timeout has ignored that already. */
export function CancelButtons({ run, name = runName(run), of, after }: { run: Run; name?: string; of: readonly string[]; after?: (() => void) | undefined }): JSX.Element | null {
  if (!run.canCancel || run.pastTimeout) return null;
  return (
    <>
      <ActButton icon="replay" permission="outbox:event:skip" of={of} onClick={() => cancelRun(run, name, false, after)}>Cancel and retry…</ActButton>
      <ActButton icon="skip" permission="outbox:event:skip" of={of} onClick={() => cancelRun(run, name, true, after)}>Cancel and skip…</ActButton>
    </>
  );
}
