import { api, ask, type Schemas } from '../api/client';
import { act } from './act';

type Recurring = Schemas['RecurringEvent'];

function change(e: Recurring, verb: 'pause' | 'resume' | 'run' | 'remove') {
  return ({ reason, key }: { reason: string | undefined; key: string }) => ask(api.POST(`/api/v1/admin/outbox/recurring-events/{id}/${verb}`, {
    params: { path: { id: e.id }, header: { 'Idempotency-Key': key } }, body: reason ? { reason } : {},
  }));
}

export function pauseRecurring(e: Recurring, after: () => void): void {
  act({
    title: `Pause ${e.id}?`, button: 'Pause', text: 'It makes no events until it is resumed, also after a deploy. The times in between are not made up for.',
    run: change(e, 'pause'), done: { text: `Paused ${e.id}` }, after,
  });
}

export function resumeRecurring(e: Recurring, after: () => void): void {
  act({ title: `Resume ${e.id}?`, button: 'Resume', text: 'It continues with its next time.', run: change(e, 'resume'), done: { text: `Resumed ${e.id}` }, after });
}

export function runRecurring(e: Recurring, after: () => void): void {
  act({
    title: `Run ${e.id} now?`, button: 'Run now', text: `This makes an extra ${e.eventType} event. The next time stays as it is.`,
    run: change(e, 'run'), done: { text: `${e.id} has made an event` }, after,
  });
}

export function removeRecurring(e: Recurring, after: () => void): void {
  act({
    title: `Remove ${e.id}?`, button: 'Remove', danger: true, reason: 'required', text: 'It makes no more events. Those that it has made stay.',
    run: change(e, 'remove'), done: { text: `Removed ${e.id}` }, after,
  });
}
