import { api, ask, type Schemas } from '../api/client';
import { displayName } from '../parts/names';
import { link } from '../router';
import { act } from './act';
import { eventName } from './records';

type Letter = Pick<Schemas['DeadLetter'], 'seq' | 'eventId' | 'eventType' | 'aggregateType' | 'aggregateId' | 'subscription'>;

export function letterName(d: Letter): string {
  return eventName({ eventType: d.eventType, ...(d.aggregateType ? { aggregateType: d.aggregateType } : {}), ...(d.aggregateId ? { aggregateId: d.aggregateId } : {}) });
}

export function replayLetter(d: Letter, after: () => void): void {
  act({
    title: `Replay ${letterName(d)}?`, text: `The event is sent to ${displayName(d.subscription)} only, and its attempts are reset. The dead letter is removed.`, button: 'Replay',
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/dead-letters/{seq}/replay', {
      params: { path: { seq: d.seq }, header: { 'Idempotency-Key': key } }, body: { resetRetries: true, ...(reason ? { reason } : {}) },
    })),
    done: { text: `Replayed ${letterName(d)}`, then: { word: 'View', go: link('events', d.eventId) } }, after,
  });
}

export const earlierStays = 'If an event was exhausted several times, the list then shows its earlier dead letter.';

export function discardLetter(d: Letter, after: () => void): void {
  act({
    title: `Discard ${letterName(d)}?`, text: `The dead letter is deleted permanently. The event in the outbox is not changed. ${earlierStays}`, button: 'Discard', danger: true, reason: 'required',
    run: ({ reason, key }) => ask(api.POST('/api/v1/admin/outbox/dead-letters/{seq}/discard', {
      params: { path: { seq: d.seq }, header: { 'Idempotency-Key': key } }, body: reason ? { reason } : {},
    })),
    done: { text: `Discarded the dead letter for ${letterName(d)}` }, after,
  });
}
