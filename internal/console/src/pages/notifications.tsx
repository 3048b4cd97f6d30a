import '../style/subs.css';

import type { JSX } from 'preact';

import { ActButton } from '../actions/act';
import { api, ask } from '../api/client';
import { useLive } from '../api/live';
import { OpenLink } from '../parts/beside';
import { Head } from '../parts/head';
import { narrow } from '../parts/narrow';
import { Part, State } from '../parts/states';
import { Mark } from '../parts/status';
import { type Column, Table } from '../parts/table';
import { link } from '../router';
import { capital, count, number } from '../words';
import { create } from './notifications/form';
import { RulePane } from './notifications/rule';
import { occasion, receiverName, type Rule } from './notifications/rules';

const right = 'outbox:notification-rule:update';

/** Who is told of what. */
export function Notifications({ id }: { id: string | undefined }): JSX.Element {
  const live = useLive('rules', (signal) => ask(api.GET('/api/v1/admin/outbox/notification-rules', { signal })));
  const rules = live.value?.items;
  const pane = id && <RulePane key={id} id={id} changed={live.again} />;
  if (narrow.value && pane) return pane;
  return (
    <>
      <Head tab="Notifications" title="Notifications" text={rules && summary(rules)} live={live}>
        {rules && rules.length > 0 && <ActButton icon="plus" permission={right} onClick={() => create(live.again)}>New rule</ActButton>}
      </Head>
      <div class={`cols ${pane ? 'cols-pane' : ''}`}>
        <section class="sec" aria-label="Rules">
          <h2 class="vh">Rules</h2>
          <Part live={live} what="the notification rules">{({ items }) => (items.length > 0
            ? <Table label="Rules" rows={items} columns={columns} id={(r) => r.id} name={(r) => r.name} href={(r) => link('notifications', r.id)} open={id} />
            : (
              <State icon="bell" title="No notification rules">
                <p>Get an alert by email, Slack, Teams or PagerDuty when something needs attention, and another when it is resolved.</p>
                <ActButton icon="plus" main permission={right} onClick={() => create(live.again)}>Create a rule</ActButton>
              </State>
            ))}</Part>
        </section>
        {pane}
      </div>
    </>
  );
}

function summary(rules: readonly Rule[]): string {
  const works = rules.filter((r) => r.enabled && r.receivers.length > 0).length;
  if (works === 0) return rules.length === 0 ? '' : 'No notifications are sent: no enabled rule has a receiver.';
  return `${count(works, 'active rule')}${rules.length > works ? `, ${number(rules.length - works)} inactive` : ''}.`;
}

const columns: readonly Column<Rule>[] = [
  { head: 'State', class: 'c3', width: 'w-st', cell: (r) => <Mark shape={r.enabled ? 'done' : 'skipped'}>{r.enabled ? 'enabled' : 'disabled'}</Mark> },
  { head: 'Rule', class: 'main-cell c1', cell: (r) => <OpenLink href={link('notifications', r.id)}>{r.name}</OpenLink> },
  { head: 'When', class: 'dim c4', cell: (r) => capital(occasion(r)) },
  { head: 'Receivers', class: 'dim', cell: (r) => r.receivers.map(receiverName).join(', ') || 'none' },
];
