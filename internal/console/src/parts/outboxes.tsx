import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';

import { api, ask } from '../api/client';
import { useLive } from '../api/live';
import { type Asked, everywhere, findOutbox, outboxes, several, shownOutbox, unanswered } from '../api/outboxes';
import { chosenOutbox, link, place, refine } from '../router';
import { count, list } from '../words';
import { Bar, Failed } from './states';
import '../style/outboxes.css';

const reasons: Record<NonNullable<Asked['reason']>, string> = {
  timeout: 'no answer within 2 s', no_admin: 'no admin server is running', refused: 'the request was refused', failed: 'the request failed',
};

export function whyUnanswered(o: Asked): string {
  return reasons[o.reason ?? 'failed'];
}

/** "billing and shop", or "4 outboxes". */
export function namesOf(all: readonly { name: string }[]): string {
  return all.length > 3 ? count(all.length, 'outbox', 'outboxes') : list(all.map((o) => o.name));
}

/** Says that an answer for all outboxes is partial, and names the missing ones. brief leaves the reasons to the page. */
export function Unanswered({ of, brief }: { of: readonly Asked[] | undefined; brief?: boolean }): JSX.Element | null {
  const missing = unanswered(of);
  if (missing.length === 0) return null;
  const why = missing.map((o) => <span key={o.name} class="why">{o.name}: {(o.detail ?? whyUnanswered(o)).replace(/\.$/, '')}. </span>);
  return (
    <div class="unanswered" role="status">
      <Bar shape="failed">
        <b>Incomplete: {namesOf(missing)} did not answer.</b>
        {!brief && (missing.length > 3 ? <details><summary class="link">Show why</summary>{why}</details> : why)}
      </Bar>
    </div>
  );
}

/** On a page that can cover all outboxes: says that it covers one, and names silent relays that it would hide. */
export function OnlyOne(): JSX.Element | null {
  if (!several.value || !chosenOutbox.value) return null;
  const silent = outboxes.value?.filter((o) => o.relay === 'silent' && o !== shownOutbox.value) ?? [];
  return (
    <Bar {...(silent.length > 0 ? { kind: 'is-bad', shape: 'dead' } : { kind: 'is-info' })} end={<a class="link" href={link(...place.value.path, { outbox: '' })}>Show all</a>}>
      Showing only {shownOutbox.value?.name ?? chosenOutbox.value}.{silent.length > 0 && ` No active relay in ${namesOf(silent)}.`}
    </Bar>
  );
}

/** The name of a record's outbox, in a list that mixes several. */
export function OutboxTag({ name }: { name: string | undefined }): JSX.Element | null {
  return name && several.value ? <span class="outbox-tag" title={`Outbox ${name}`}>{name}</span> : null;
}

/** Above a list of events: says which outboxes it covers. */
export function Scope({ asked }: { asked: readonly Asked[] | undefined }): JSX.Element | null {
  if (place.value.all) return <Unanswered of={asked} />;
  if (!several.value) return null;
  return <p class="dim">This list shows the outbox {shownOutbox.value?.name}. <button class="link" type="button" onClick={() => refine({ outbox: '*' })}>Search all outboxes</button></p>;
}

interface Missing {
  of: 'events' | 'published-events' | 'sagas' | 'flows';
  id: string;
  children: JSX.Element | null;
}

/** Wraps a record's page. If this outbox lacks the record, it looks in all others, and moves to the one that has it. */
export function Elsewhere({ missing, ...record }: Missing & { missing: boolean }): JSX.Element | null {
  return missing && several.value ? <Locate {...record} /> : record.children;
}

function Locate({ of, id, children }: Missing): JSX.Element | null {
  // These paths answer alike, as far as the outbox goes.
  const path = `/api/v1/admin/outbox/${of}/{id}` as '/api/v1/admin/outbox/events/{id}';
  const { value, error, again } = useLive(`locate ${of} ${id}`, (signal) => ask(api.GET(path, { params: { path: { id } }, signal, ...everywhere() })), { final: (e) => e.status === 404 });
  const outbox = findOutbox(value?.outbox) === shownOutbox.value ? undefined : value?.outbox;
  useEffect(() => {
    if (outbox) refine({ outbox }, 'replace');
  }, [outbox]);
  if (error?.status === 404) return children;
  return error ? <Failed what="this record" error={error} again={again} /> : <p class="dim" role="status">Looking in other outboxes…</p>;
}
