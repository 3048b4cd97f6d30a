import type { JSX } from 'preact';

import { ActButton } from '../../actions/act';
import { Pane } from '../../parts/beside';
import { Copy } from '../../parts/copy';
import { Code, Json } from '../../parts/json';
import { Mark } from '../../parts/status';
import { At, Ago } from '../../parts/when';
import { link, place } from '../../router';
import { span } from '../../time';
import { count } from '../../words';
import { sendAgain } from './acts';
import { type Attempt, answerOf, shapeOf } from './deliveries';
import type { Endpoint } from './endpoints';

/** One request, and what came back. */
export function Delivery({ endpoint, attempt: a, again }: { endpoint: Endpoint; attempt: Attempt | undefined; again: () => void }): JSX.Element {
  const back = { href: link('webhooks', endpoint.id, { cursor: place.value.query.get('cursor') ?? '', outcome: place.value.query.get('outcome') ?? '' }), word: endpoint.name };
  if (!a) return <Pane name="Delivery" back={back}><p class="dim">This delivery is on an older page, or is no longer stored.</p><p><a class="btn" href={back.href}>Close</a></p></Pane>;
  return (
    <Pane
      name={a.status ? `Response ${a.status}` : 'No response'} back={back}
      text={<>
        <p><Mark shape={shapeOf(a)}>{a.succeeded ? 'delivered' : 'failed'}</Mark></p>
        <p class="dim">{a.eventType === 'webhook.ping' ? 'Ping' : a.halvedEventIds ? `Batch of ${count(a.halvedEventIds.length, 'event')}` : <a class="link" href={link('events', a.eventId)}>{a.eventType}</a>}, attempt {a.attempt}, sent <Ago at={a.startedAt} /> ago at <At at={a.startedAt} />.</p>
      </>}
    >
      <div class="btns">
        <ActButton icon="replay" main={!a.succeeded && endpoint.enabled} permission="outbox:webhook-endpoint:update" not={a.halvedEventIds ? 'This batch was already split and resent.' : a.eventType === 'webhook.ping' && 'Pings cannot be resent. Send a new ping.'} onClick={() => sendAgain(endpoint, a.eventId, a.eventType, again)}>Resend…</ActButton>
        <a class="btn btn-quiet" href={back.href}>Close</a>
      </div>
      <section class="sec" aria-label="Response">
        <div class="sec-head"><h3>Response</h3><span class="faint">{timings(a)}</span></div>
        {a.answer ? <Answer text={a.answer} /> : <p class="dim">{a.status ? `${answerOf(a)}, with an empty body.` : 'No response'}</p>}
      </section>
      {a.error && <section class="sec" aria-label="Error"><div class="sec-head"><h3>Error</h3><span class="faint">{a.errorCode}</span></div><p class="error-text">{a.error}</p></section>}
      {a.requestHeaders && <section class="sec" aria-label="Request headers"><div class="sec-head"><h3>Request headers</h3></div><Json value={a.requestHeaders} /></section>}
      <dl class="kv">
        {!a.halvedEventIds && <><dt>Event</dt><dd class="mono">{a.eventId} <Copy text={a.eventId} what="the event id" /></dd></>}
        {a.batchId && <><dt>Batch</dt><dd class="mono">{a.batchId} <Copy text={a.batchId} what="the batch id" /></dd></>}
      </dl>
    </Pane>
  );
}

/** "84 ms: 12 ms to connect, 71 ms to the first byte". */
function timings(a: Attempt): string {
  const parts = [a.connectedMs !== undefined && `${span(a.connectedMs)} to connect`, a.firstByteMs !== undefined && `${span(a.firstByteMs)} to first byte`].filter(Boolean);
  return span(a.durationMs) + (parts.length ? `: ${parts.join(', ')}` : '');
}

/** JSON is laid out; what was cut, or is something else, stays as it came. */
export function Answer({ text }: { text: string }): JSX.Element {
  return <Code text={text} />;
}
