import type { Deed } from '../../actions/act';
import { decideCommand } from '../../actions/commands';
import { markEvent, replayEvent, skipEvent } from '../../actions/records';
import { exhausted, wordOf } from '../../parts/status';
import type { Kind, Row } from './kind';

/** "receipt.requested of order O-73914". */
export function nameOf(r: Pick<Row, 'type' | 'aggregateType' | 'aggregateId'>): string {
  return r.aggregateId ? `${r.type} for ${[r.aggregateType, r.aggregateId].filter(Boolean).join(' ')}` : r.type;
}

export type What = 'replay' | 'skip' | 'done' | 'fail' | 'running';

interface How { etag?: string | undefined; after?: Deed['after']; paused?: string | undefined }

/** Opens the dialog that asks before it does something about one record. */
export function decide(kind: Kind, what: What, row: Row, { etag, after, paused }: How): void {
  const target = { id: row.id, name: nameOf(row), etag, after: after as () => void };
  if (kind.noun === 'command') decideCommand(what === 'done' ? 'succeed' : what, target);
  else if (what === 'replay') replayEvent(target, paused);
  else if (what === 'skip') skipEvent(target, row.running?.instance);
  else markEvent(what === 'done' ? 'dispatch' : 'fail', target);
}

/** Why something cannot be done with a record as it stands; undefined if it can. */
export function whyNot(kind: Kind, what: What, row: Row): string | undefined {
  if (row.state === 'scheduled') return 'This event is scheduled. Open it to send, move or cancel it.';
  if (row.unowned) return 'This event went to taps only. It can be replayed or skipped once an owner has received it.';
  if (row.replacedBy) return 'This event was replaced by an edited copy.';
  if (row.status === kind.done) return `This ${kind.noun} is already handled. To run it again, write a copy.`;
  if (row.status === 'running') return what === 'done' || what === 'fail' ? undefined : 'This command is running. Wait for its result, or mark it manually.';
  if (what === 'replay') return row.status === 'failed' || row.status === 'skipped' ? undefined : `This ${kind.noun} is ${wordOf(row)}, so there is nothing to replay yet.`;
  return row.status === 'skipped' ? 'This record was skipped. Replay it first.' : undefined;
}

/** Whether it ends by itself, needs a person, or has ended. */
export function stands(kind: Kind, row: Row): 'ended' | 'waits' | 'goes on' {
  if (row.status === kind.done || row.status === 'skipped') return 'ended';
  return exhausted(row) ? 'waits' : 'goes on';
}
