import type { JSX } from 'preact';

import { api, ask, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { Part } from '../../parts/states';
import { link } from '../../router';
import { caller, me } from '../../session';
import { clock, minute } from '../../time';
import { count, stateWord } from '../../words';
import { isMixed, mixOf } from '../failures/groups';
import type { Detail, Kind } from './kind';

type Group = Schemas['FailureGroup'];

/** Whether others fail for the same reason. */
export function SimilarFailures({ kind, of }: { kind: Kind; of: Detail }): JSX.Element {
  return (
    <section class="sec" aria-labelledby="same">
      <div class="sec-head"><h2 id="same">Similar failures</h2></div>
      {kind.noun === 'event' ? <Events of={of} /> : <Commands of={of} />}
      {me.value?.runbookUrl && <p><a class="link" href={me.value.runbookUrl.replace('{consumer}', encodeURIComponent(of.consumer)).replace('{eventType}', encodeURIComponent(of.type))} target="_blank" rel="noreferrer">Runbook</a></p>}
    </section>
  );
}

function Events({ of }: { of: Detail }): JSX.Element {
  const query = { consumer: of.consumer, eventType: of.type, ...(of.aggregateType ? { aggregateType: of.aggregateType } : {}) };
  const live = useLive(`group of ${of.id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/failure-groups', { params: { query }, signal })), { every: minute / 4 });
  const everywhere = useLive(`groups like ${of.id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/failure-groups', { signal })), { every: minute });
  return (
    <Part live={live} what="similar failures" rows={1}>{({ groups }) => {
      if (of.withheld) return <p class="dim">{caller()} cannot view this error. <a class="link" href={link('failures', { consumer: of.consumer, eventType: of.type })}>View failures of this type</a></p>;
      const group = groupOf(of, groups);
      const alike = everywhere.value?.groups.filter((g) => group && g.fingerprint !== group.fingerprint && g.status === group.status && g.error === group.error) ?? [];
      const n = alike.reduce((sum, g) => sum + g.total, 0);
      const elsewhere = n > 0 && <> <a class="link" href={link('failures', { status: of.status })}>{count(n, 'event')}</a> of other types or subscribers {n === 1 ? 'has' : 'have'} this error.</>;
      if (!group || group.total < 2) return <p class="dim">No other event of this type {of.status === 'skipped' ? 'was skipped after' : 'is failing with'} this error.{elsewhere}</p>;
      return (
        <p class="dim">
          One of <a class="link" href={link('events', { fingerprint: group.fingerprint, status: group.status })}>{count(group.total, 'event')}</a> with {isMixed(group) ? 'a similar' : 'the same'} error since {clock(group.firstSeenAt)}{isMixed(group) && `: ${mixOf(group)}`}.{' '}
          <a class="link nowrap" href={link('failures', { fingerprint: group.fingerprint, status: group.status })}>View group</a>.{elsewhere}
        </p>
      );
    }}</Part>
  );
}

/** The group that has this error: its text has asterisks where numbers, ids and quoted values stood. */
function groupOf(of: Detail, groups: readonly Group[]): Group | undefined {
  const like = (g: Group) => {
    const pattern = g.error.split('*').map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')).join('.*');
    return new RegExp(`^${pattern}`, 's').test(of.errorMessage ?? '');
  };
  return groups
    .filter((g) => !g.subscription && g.status === of.status && g.errorCode === (of.errorCode ?? '') && like(g))
    .sort((a, b) => b.error.length - a.error.length)[0];
}

function Commands({ of }: { of: Detail }): JSX.Element {
  const live = useLive('failures of commands', (signal) => ask(api.GET('/api/v1/admin/outbox/compensation-commands/failure-summary', { signal })), { every: minute / 4 });
  return (
    <Part live={live} what="similar failures" rows={1}>{({ groups }) => {
      const n = groups.filter((g) => g.status === of.status && g.consumer === of.consumer && g.commandType === of.type).reduce((sum, g) => sum + g.total, 0);
      if (n < 2) return <p class="dim">No other command of this type {of.status === 'skipped' ? 'was skipped' : 'is failing'}.</p>;
      return <p class="dim">One of <a class="link" href={link('commands', { status: of.status, consumer: of.consumer, commandType: of.type })}>{count(n, `${stateWord(of.status)} command`)}</a> of this type.</p>;
    }}</Part>
  );
}
