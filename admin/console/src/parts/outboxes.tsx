import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';

import { api, ask, type Problem } from '../api/client';
import { useLive } from '../api/live';
import { type Asked, everywhere, findOutbox, other, outboxes, several, shownOutbox, unanswered } from '../api/outboxes';
import { chosenOutbox, link, place, refine } from '../router';
import { count, list } from '../words';
import { Bar } from './states';
import '../style/outboxes.css';

const reasons: Record<NonNullable<Asked['reason']>, string> = {
  timeout: 'no answer within 2 s', outdated: 'its admin server is of an earlier release', no_admin: 'no admin server is running', refused: 'the request was refused', failed: 'the request failed',
};

export function whyUnanswered(o: Asked): string {
  return reasons[o.reason ?? 'failed'];
}

/** "billing and shop", or "4 outboxes". */
export function namesOf(all: readonly { name: string }[]): string {
  return all.length > 3 ? count(all.length, 'outbox', 'outboxes') : list(all.map((o) => o.name));
}

/** Says that an answer for all outboxes is partial, and names the missing ones. */
export function Unanswered({ of }: { of: readonly Asked[] | undefined }): JSX.Element | null {
  const missing = unanswered(of);
  if (missing.length === 0) return null;
  const why = missing.map((o) => {
    const own = o.reason === 'outdated' && findOutbox(o.source ?? o.name)?.consoleUrl;
    return <span key={o.name} class="why">{o.name}: {(o.detail ?? whyUnanswered(o)).replace(/\.$/, '')}. {own && <a class="link" href={own}>Open its console</a>}</span>;
  });
  return (
    <div class="unanswered" role="status">
      <Bar shape="failed">
        <b>Incomplete: {namesOf(missing)} did not answer.</b>
        {missing.length > 3 ? <details><summary class="link">Show why</summary>{why}</details> : why}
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

/** Wraps a record's page. If this outbox lacks the record, it looks in all others, and moves to the one that has it. */
export function Elsewhere({ id, missing, children }: { id: string; missing: boolean; children: JSX.Element | null }): JSX.Element | null {
  return missing && several.value ? <Locate id={id}>{children}</Locate> : children;
}

function Locate({ id, children }: { id: string; children: JSX.Element | null }): JSX.Element | null {
  const { value, error } = useLive(`locate ${id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/trace/{id}', { params: { path: { id } }, signal, ...everywhere() })), {
    every: (trace) => (unanswered(trace.asked).length > 0 ? 5000 : 0), final: (e) => e.status === 404,
  });
  const home = value?.items.find((i) => (i.kind === 'event' && i.eventId === id) || (i.kind === 'saga' && i.sagaId === id))?.details?.['outbox'];
  const outbox = typeof home === 'string' ? other(home) : undefined;
  useEffect(() => {
    if (outbox) refine({ outbox }, 'replace');
  }, [outbox]);
  if (outbox || (!value && !error)) return <p class="dim" role="status">Looking in other outboxes…</p>;
  return <><Unanswered of={value?.asked} /><NotSearched error={error} />{children}</>;
}

function NotSearched({ error }: { error: Problem | undefined }): JSX.Element | null {
  return error && error.status !== 404 ? <Bar shape="failed"><b>Other outboxes could not be searched.</b> {error.message}</Bar> : null;
}
