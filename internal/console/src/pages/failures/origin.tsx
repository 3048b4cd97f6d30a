import type { JSX } from 'preact';

import { api, ask } from '../../api/client';
import { useLive } from '../../api/live';
import { Bar } from '../../parts/states';
import { second } from '../../time';
import { type Group, keyOf } from './groups';

/** Names the process or build, if the group's failures come from one. */
export function Origin({ group: g }: { group: Group }): JSX.Element | null {
  const live = useLive(`origin ${keyOf(g)}`, async (signal) => {
    if (!g.sampleId || g.status !== 'failed') return undefined;
    const query = { sampleId: g.sampleId, ...(g.subscription ? { subscription: g.subscription } : {}) };
    return ask(api.GET('/api/v1/admin/outbox/failure-groups/origin', { params: { query }, signal }));
  }, { every: 15 * second });
  return live.value?.text ? <Bar shape="failed">{live.value.text}</Bar> : null;
}
