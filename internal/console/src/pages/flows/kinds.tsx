import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';

import { api, ask } from '../../api/client';
import { useLive } from '../../api/live';
import { other } from '../../api/outboxes';
import { overview } from '../../frame/status';
import { go, link } from '../../router';

let choseCalls = false;

/** Switches between the two kinds of saga. */
export function Kinds({ current }: { current: 'sagas' | 'flows' }): JSX.Element {
  const choose = () => { choseCalls = true; };
  return (
    <nav class="seg" aria-label="Kind of saga">
      <a href={link('sagas')} onClick={choose} aria-current={current === 'sagas' ? 'page' : undefined} title="Sagas that call other services within one request">Calls</a>
      <a href={link('flows')} aria-current={current === 'flows' ? 'page' : undefined} title="Sagas that send requests and wait for replies">Flows</a>
    </nav>
  );
}

/** Links to the flows that the menu's number counts. */
export function StuckFlows(): JSX.Element | null {
  const c = overview.value?.value?.causes.find((cause) => cause.flowId);
  return c ? <a class="link" href={link('flows', c.flowId ?? '', { outbox: other(c.outbox) })}>{c.text}</a> : null;
}

/** For an outbox without other sagas: opens its flows, if it has any, unless the user has asked for the other kind. */
export function ToFlows(): null {
  const { value } = useLive('any flow', (signal) => ask(api.GET('/api/v1/admin/outbox/flows', { params: { query: { limit: 1 } }, signal })), { every: 0 });
  const any = (value?.items.length ?? 0) > 0;
  useEffect(() => {
    if (any && !choseCalls) go(link('flows'), 'replace');
  }, [any]);
  return null;
}
