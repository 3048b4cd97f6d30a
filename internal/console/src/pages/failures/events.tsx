import type { JSX } from 'preact';

import { api, ask } from '../../api/client';
import { useLive } from '../../api/live';
import { Sign } from '../../parts/icon';
import { Part } from '../../parts/states';
import { shapeOf, tries, wordOf } from '../../parts/status';
import { Ago } from '../../parts/when';
import { link } from '../../router';
import { capital, number } from '../../words';
import { eventsOf, type Group, keyOf, onlyPostponed } from './groups';

const most = 6;

/** The events that failed last; the others are one press away, however many they are. */
export function GroupEvents({ group: g }: { group: Group }): JSX.Element {
  const status = g.status === 'skipped' ? 'skipped' : 'failed';
  const live = useLive(`events ${keyOf(g)} ${g.errorText ?? ''}`, (signal) => ask(api.GET('/api/v1/admin/outbox/events', {
    params: { query: { fingerprint: [g.fingerprint], status: [status], errorText: g.errorText, sort: 'failed', limit: most } }, signal,
  })));
  return (
    <Part live={live} what="the events" rows={3}>{({ items }) => items.length > 0 && (
      <div>
        <table class="table table-fixed" aria-label="Latest events">
          <thead><tr><th class="w-icon"><span class="vh">Status</span></th><th class="clip">{capital(g.aggregateType) || 'Event'}</th><th class="w-con">{onlyPostponed(g) ? 'Last run' : status === 'failed' ? 'Last failure' : 'Skipped'}</th><th class="num w-n">Attempts</th></tr></thead>
          <tbody>
            {items.map((e) => (
              <tr key={e.id}>
                <td><Sign shape={shapeOf(e)} label={wordOf(e)} /></td>
                <td class="main-cell clip"><a href={link('events', e.id)}>{e.aggregateId ?? e.id}</a></td>
                <td class="dim nowrap"><Ago at={e.updatedAt} /> ago</td>
                <td class="num dim">{tries(e)}</td>
              </tr>
            ))}
          </tbody>
        </table>
        {g.total > items.length && <p class="pager"><a class="link" href={eventsOf(g)}>View all {number(g.total)}</a></p>}
      </div>
    )}</Part>
  );
}
