import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { ActButton } from '../../actions/act';
import { type Choice, many, type ManyKind } from '../../actions/many';
import { Problem } from '../../api/client';
import { say } from '../../frame/toast';
import { useKeys } from '../../keys';
import { copy } from '../../parts/copy';
import { Icon } from '../../parts/icon';
import { Menu } from '../../parts/menu';
import type { Selection } from '../../parts/table';
import { count, number } from '../../words';
import { checkUnchanged } from './changed';
import type { Kind, Query, Row } from './kind';

type Verb = 'replay' | 'skip' | 'fail' | 'done';

const mostIds = 10_000;
const page = 200;

interface Props { kind: Kind; rows: readonly Row[]; filter: Query; selection: Selection; after: () => void }

/** What can be done with the rows that are selected, or with all that the filters show. */
export function Bulk({ kind, rows, filter, selection, after }: Props): JSX.Element {
  // Any change of the ticks makes a new selection, and so ends "all matching".
  const [widened, widen] = useState<Selection>();
  const all = widened === selection;
  const [reading, setReading] = useState(false);
  const filtered = Object.keys(filter).length > 0;

  const startOver = () => { selection.clear(); after(); };
  const check = (signal: AbortSignal) => checkUnchanged(kind, rows.filter((r) => selection.has(r.id)), signal).catch((e: unknown) => {
    if (e instanceof Problem) startOver();
    throw e;
  });

  const run = async (verb: Verb) => {
    const word = verb !== 'done' ? verb : kind.noun === 'event' ? 'dispatch' : 'succeed';
    const open = (choice: Choice, which?: string) => many({ kind: `${word} ${kind.noun}s` as ManyKind, choice, which, after: startOver, ...(!all && { check }) });
    const whole = asFilter(verb, filter);
    if (!all || whole) {
      if (all && whole) open({ filter: { ...whole, ...(whole['planned'] && { planned: whole['planned'] === 'true' }) } }, 'matching the filters');
      else open({ ids: [...selection.ids] });
      return;
    }
    setReading(true);
    try {
      // As in the API, a replay revives skipped records only if the filter names them.
      const ids = await idsOf(kind, verb === 'replay' ? { status: 'failed', ...filter } : filter);
      open({ ids }, ids.length === mostIds ? `among the latest ${number(mostIds)} matches` : 'matching the filters');
    } catch (e) {
      if (!(e instanceof Problem)) throw e;
      say({ text: e.message, bad: true });
    } finally {
      setReading(false);
    }
  };
  const ids = () => void copy([...selection.ids].join('\n'), count(selection.size, 'id'));
  useKeys({ r: () => void run('replay'), s: () => void run('skip'), y: ids, Escape: selection.clear });

  const why = reading && 'Loading the list…';
  return (
    <div class="bulk" role="region" aria-label="Selection">
      <span class="nowrap">{all ? <b>All matching</b> : <><b>{number(selection.size)}</b> selected</>}</span><span class="sep" />
      <ActButton icon="replay" main permission={`${kind.permission}:replay`} not={why} onClick={() => void run('replay')}>Replay</ActButton>
      <ActButton icon="skip" permission={`${kind.permission}:skip`} not={why} onClick={() => void run('skip')}>Skip…</ActButton>
      <Menu class="menu-up not-small" label="More" button={<Icon name="more" />}>
        <ActButton permission={`${kind.permission}:update`} not={why} onClick={() => void run('done')}>Mark as handled…</ActButton>
        <ActButton permission={`${kind.permission}:update`} not={why} onClick={() => void run('fail')}>Mark as failed…</ActButton>
        {!all && <button class="btn" type="button" onClick={ids}>Copy ids <kbd>y</kbd></button>}
      </Menu>
      <span class="sep not-small" />
      {all
        ? <button class="link not-small" type="button" onClick={() => widen(undefined)}>Keep only the {number(selection.size)} selected</button>
        : <button class="link not-small" type="button" aria-disabled={!filtered || undefined} onClick={() => (filtered ? widen(selection) : say({ text: `Add a filter first. Without one, every ${kind.noun} would be selected.`, bad: true }))}>Select all matching</button>}
      <button class="btn btn-quiet btn-icon" type="button" aria-label="Clear selection" onClick={selection.clear}><Icon name="x" /></button>
    </div>
  );
}

const simple = ['status', 'consumer', 'eventType', 'commandType', 'aggregateType', 'aggregateId', 'idempotencyKey', 'traceId', 'tenant', 'createdFrom', 'createdTo', 'writtenFrom', 'writtenTo'];

/** The filter as the API takes it for many, if that means the same as the list; otherwise their ids have to be read. */
function asFilter(verb: Verb, filter: Query): Query | undefined {
  const states = verb === 'replay' ? ['retrying', 'exhausted', 'skipped'] : ['waiting', 'running', 'retrying', 'exhausted'];
  if (states.includes(String(filter['state'])) && !filter['exhausted']) return filter;
  const out: Record<string, string> = {};
  for (const [name, value] of Object.entries(filter)) {
    const values = [value].flat();
    if (!simple.includes(name) || values.length > 1) return undefined;
    out[name] = String(values[0] ?? '');
  }
  const from = verb === 'replay' ? ['failed', 'skipped', undefined] : ['failed', 'pending', 'dispatching', 'running'];
  return Object.keys(out).length > 0 && from.includes(out['status']) ? out : undefined;
}

async function idsOf(kind: Kind, filter: Query): Promise<string[]> {
  const ids: string[] = [];
  for (let cursor: string | undefined = ''; cursor !== undefined && ids.length < mostIds;) {
    const next = await kind.list({ ...filter, limit: page, ...(cursor ? { cursor } : {}) }, new AbortController().signal);
    ids.push(...next.items.map((r) => r.id));
    cursor = next.nextCursor;
  }
  return ids;
}
