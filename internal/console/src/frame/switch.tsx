import type { JSX } from 'preact';

import { useLive } from '../api/live';
import { isReachable, loadOutboxes, type Outbox, outboxes, several, shownOutbox } from '../api/outboxes';
import { Icon } from '../parts/icon';
import { Bar } from '../parts/states';
import { chosenOutbox, go, link, place } from '../router';
import { second } from '../time';
import { overview } from './status';
import '../style/outboxes.css';

/** Keeps the list of outboxes fresh, and reports whether the first request for it has ended. */
export function useOutboxes(): boolean {
  const live = useLive('outboxes', loadOutboxes, { every: 30 * second });
  return outboxes.value !== undefined || live.error !== undefined;
}

/** Pages that cover all outboxes unless the address names one. A search and the map always cover all. */
const forAll = ['', 'doctor'];
const searches = ['find', 'outbox', 'map'];

/** Lists that cover all outboxes if the address says so. */
const lists = ['events', 'published'];

/** Pages whose second segment names something of the whole mesh, so it stays open in another outbox. */
const shared = ['topics', 'subscriptions', 'webhooks', 'notifications', 'dead-letters'];

/** Chooses the outbox that pages show and actions change. */
export function OutboxSwitch(): JSX.Element | null {
  if (!several.value) return null;
  const { path, query, all } = place.value;
  const page = path[0] ?? '';
  const searching = searches.includes(page);
  const listing = lists.includes(page) && path.length === 1;
  const letters = page === 'dead-letters' && path.length === 1;
  const offersAll = searching || listing || letters || forAll.includes(page);
  const value = searching || (listing ? all : offersAll && !chosenOutbox.value) ? '*' : (shownOutbox.value?.name ?? chosenOutbox.value);
  const choose = (name: string) => {
    const outbox = name === '*' && !listing ? '' : name;
    const filters = Object.fromEntries([...query.keys()].map((key) => [key, query.getAll(key)]));
    if (letters) delete filters['source']; // it would override the choice
    go(searching ? link({ outbox }) : link(...path.slice(0, shared.includes(page) ? 2 : 1), filters, { cursor: undefined, outbox }));
  };
  return (
    <label class="switch">
      <Icon name="db" />
      <select aria-label="Outbox" value={value} onChange={(e) => choose(e.currentTarget.value)}>
        {offersAll && <option value="*">All outboxes</option>}
        {!shownOutbox.value && chosenOutbox.value && <option value={chosenOutbox.value} disabled>{chosenOutbox.value}</option>}
        {outboxes.value?.map((o) => <option key={o.name} value={o.name}>{o.name}{note(o)}</option>)}
      </select>
    </label>
  );
}

function note(o: Outbox): string {
  if (o.relay === 'silent') return ' (no active relay)';
  return isReachable(o.name) ? '' : ' (unreachable)';
}

/** Says on every page that the chosen outbox cannot be shown, and offers the way out. */
export function Unreachable(): JSX.Element | null {
  const error = overview.value?.error;
  const o = shownOutbox.value;
  if (!chosenOutbox.value || o?.own || !error || (error.code !== 'no_such_outbox' && error.status !== 503)) return null;
  const end = <a class="link" href={link({ outbox: '' })}>Go to the overview</a>;
  return <div class="unanswered"><Bar kind="is-bad" shape="dead" end={end}>{error.message}</Bar></div>;
}
