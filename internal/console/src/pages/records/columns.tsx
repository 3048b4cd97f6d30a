import type { ComponentChildren, JSX } from 'preact';

import { Icon } from '../../parts/icon';
import { Menu } from '../../parts/menu';
import { narrow } from '../../parts/narrow';
import { OutboxTag } from '../../parts/outboxes';
import { isPostponed, Status, tries } from '../../parts/status';
import type { Column } from '../../parts/table';
import { Ago } from '../../parts/when';
import { Why } from '../../parts/why';
import { link, place, refine } from '../../router';
import { now, span } from '../../time';
import { type Kind, type Row, writtenAt } from './kind';
import { chosenState } from './tabs';
import { gist } from '../../words';

interface Choosable extends Column<Row> { name: string; word: string }

const choosable: readonly Choosable[] = [
  { name: 'tries', word: 'Attempts', head: 'Attempts', width: 'w-s', class: 'num dim', cell: (r) => (r.status === 'failed' ? tries(r) : r.retryCount + (r.settledAt && r.status !== 'skipped' && !r.unowned ? 1 : 0)) },
  { name: 'error', word: 'Details', head: 'Details', class: 'dim c4', cell: matter },
  { name: 'took', word: 'Duration', head: 'Duration', width: 'w-s', class: 'num dim', cell: (r) => (r.settledAt && r.status !== 'skipped' ? span(Date.parse(r.settledAt) - Date.parse(writtenAt(r))) : '') },
  { name: 'next', word: 'Next retry', head: 'Next retry', width: 'w-con', class: 'num dim', cell: (r) => (r.nextRetryAt && r.status === 'failed' ? `in ${span(Date.parse(r.nextRetryAt) - now.value)}` : '') },
  { name: 'key', word: 'Key', head: 'Key', width: 'w-type', class: 'mono', cell: (r) => <span title={r.idempotencyKey}>{r.idempotencyKey}</span> },
  { name: 'tenant', word: 'Tenant', head: 'Tenant', width: 'w-type', class: 'dim', cell: (r) => <span title={r.tenant}>{r.tenant}</span> },
  { name: 'trace', word: 'Trace', head: 'Trace', width: 'w-type', class: 'mono', cell: (r) => r.traceId && <a href={link('find', { id: r.traceId })} title={r.traceId}>{r.traceId}</a> },
  { name: 'changed', word: 'Updated', head: 'Updated', width: 'w-n', class: 'num dim', cell: (r) => <Ago at={r.updatedAt} /> },
];

/** Events that have not ended have no use for attempts and durations, and their details need the room. */
function usual(): readonly string[] {
  return ['scheduled', 'waiting', 'postponed', 'running'].includes(chosenState()) ? ['error'] : ['tries', 'error', 'took'];
}

export function pageOf(kind: Kind, r: Row): string {
  return link(r.state === 'scheduled' ? 'scheduled' : kind.path, r.id, { outbox: r.outbox });
}

function chosen(): readonly string[] {
  const asked = place.value.query.get('columns');
  return asked !== null ? asked.split(',') : narrow.value ? usual().filter((n) => n !== 'took') : usual();
}

export function columns(kind: Kind): readonly Column<Row>[] {
  const names = chosen();
  return [
    { head: 'State', width: 'w-st', class: 'c3', cell: (r) => <Status of={r} brief /> },
    { head: kind.noun === 'event' ? 'Type' : 'Command', width: 'w-name', class: 'main-cell c1', cell: (r) => <>{narrow.value && <OutboxTag name={r.outbox} />}<a href={pageOf(kind, r)} tabIndex={-1} title={r.type}>{r.type}</a></> },
    { head: 'Aggregate', width: 'w-what', class: 'c5', cell: (r) => <span class="agg" title={`${r.aggregateType ?? ''} ${r.aggregateId ?? ''}`}><span class="clip dim">{r.aggregateType}</span><span class="clip">{r.aggregateId}</span></span> },
    ...(narrow.value ? [] : [{ head: 'Subscriber', width: 'w-of', class: 'dim', cell: (r: Row) => <span title={r.consumer}>{r.consumer || '(published)'}</span> }]),
    ...(kind.noun === 'event' && place.value.all && !narrow.value ? [{ head: 'Outbox', width: 'w-of', cell: (r: Row) => <OutboxTag name={r.outbox} /> }] : []),
    ...choosable.filter((c) => names.includes(c.name)),
    ...(names.includes('error') ? [] : [{ head: '', cell: () => '' }]), // takes what is left
    { head: 'Written', width: 'w-ago', class: 'num dim c2', cell: (r) => <Ago at={writtenAt(r)} /> },
  ];
}

/** Which columns the list has; the address keeps it. */
export function ColumnsMenu(): JSX.Element {
  const names = chosen();
  const turn = (name: string) => {
    const next = choosable.map((c) => c.name).filter((n) => names.includes(n) !== (n === name));
    refine({ columns: next.join() === usual().join() ? undefined : next.join() || 'none', cursor: place.peek().query.get('cursor') ?? undefined }, 'replace');
  };
  return (
    <Menu class="not-small" button={<><Icon name="cols" />Columns</>}>
      {choosable.map((c) => <label key={c.name}><input class="check" type="checkbox" checked={names.includes(c.name)} onChange={() => turn(c.name)} />{c.word}</label>)}
    </Menu>
  );
}

/** What is the matter with a record, in a line. */
function matter(r: Row): ComponentChildren {
  if (r.state === 'scheduled') return `due in ${span(Date.parse(r.notBefore ?? '') - now.value)}`;
  if (isPostponed(r)) return <span title={r.errorMessage}>for <Ago at={r.waitReason?.since ?? r.updatedAt} />{r.errorMessage && `: ${gist(r.errorMessage)}`}</span>;
  if (r.state === 'running' || r.waitReason) return <Why of={r} />;
  if (r.status === 'failed' || r.status === 'skipped') return <span title={r.errorMessage}>{gist(r.errorMessage || r.errorCode)}</span>;
  return null;
}
