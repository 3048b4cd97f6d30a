import type { Schemas } from '../../api/client';
import type { IconName, Shape } from '../../parts/icon';
import { phraseOf } from '../../parts/why';
import { now, second, span } from '../../time';

export type Flow = Schemas['Flow'];

const shapes: Record<string, Shape> = { running: 'running', undoing: 'failed', done: 'done', undone: 'skipped', dead: 'dead', resolved: 'skipped' };

/** Whether a finished flow waits for an operator. */
export function flagged(flow: Flow): boolean {
  return Boolean(flow.problem) && ['done', 'undone', 'resolved'].includes(flow.state);
}

export function shapeOf(flow: Flow): Shape {
  if (flow.waitReason?.code === 'request_exhausted') return 'dead';
  return flow.overdue === true || flow.waitReason || (flow.problem && flow.state !== 'dead') ? 'failed' : (shapes[flow.state] ?? 'pending');
}

/** How long the current step or undo has waited, or the flow has been dead. */
export function waited(flow: Flow): string {
  return span(Math.max(now.value - Date.parse(flow.since), second / 10));
}

const obstacles: Record<string, string> = { request_exhausted: 'request exhausted', request_skipped: 'request skipped', earlier_event: 'request held' };

function obstacle(why: Schemas['WaitReason']): string {
  return obstacles[why.code] ?? phraseOf(why);
}

/** A flow's state in a few words, for a list. */
export function summary(flow: Flow): string {
  if (flagged(flow)) return `flagged: ${flow.error ?? flow.state}`;
  const stuck = flow.overdue ? 'overdue, ' : flow.problem ? 'stalled, ' : flow.waitReason ? `${obstacle(flow.waitReason)}, ` : '';
  switch (flow.state) {
    case 'running': return `${stuck}waiting ${waited(flow)} for ${flow.step ?? 'its last transaction'}`;
    case 'undoing': return `${stuck}undoing ${flow.step ?? ''} for ${waited(flow)}`;
    case 'undone': return `undone: ${flow.cause ?? ''}`;
    case 'dead': return `dead: ${flow.error ?? ''}`;
    default: return flow.state;
  }
}

const entryShapes: Record<string, Shape> = {
  replied: 'done', arrived: 'done', kept: 'done', undo_replied: 'done', done: 'done', refused: 'failed', timed_out: 'failed', stalled: 'failed', dead: 'dead',
  duplicate: 'skipped', late: 'skipped', foreign: 'skipped', undone: 'skipped', resolved: 'skipped', awaiting: 'pending',
  not_needed: 'skipped', sleeping: 'pending', no_return: 'done', late_call: 'done', flagged: 'failed', failover: 'failed', cancel: 'failed',
};

/** The sign of an entry in a flow's history. */
export function entryLook(kind: string): { shape: Shape } | { icon: IconName } {
  const shape = entryShapes[kind];
  if (shape) return { shape };
  if (['retry', 'undo', 'skip', 'resolve', 'erased'].includes(kind)) return { icon: 'person' };
  return { icon: kind === 'started' ? 'sagas' : 'right' };
}
