import type { ComponentChildren, JSX } from 'preact';

import type { Schemas } from '../../api/client';
import { Copy } from '../../parts/copy';
import { At } from '../../parts/when';
import { link } from '../../router';
import { me, may } from '../../session';
import { capital } from '../../words';
import type { Detail, Kind } from './kind';

/** Ids and names, each to be copied whole. */
export function Facts({ kind, of: r, owner }: { kind: Kind; of: Detail; owner: Schemas['Subscription'] | undefined }): JSX.Element {
  const traceUrl = r.traceId && me.value?.traceUrl?.replace('{traceId}', encodeURIComponent(r.traceId));
  const row = (word: string, value: ComponentChildren, copied?: string) => value && <><dt>{word}</dt><dd>{value} {copied && <Copy text={copied} what={`the ${word.toLowerCase()}`} />}</dd></>;
  return (
    <section class="sec" aria-labelledby="facts">
      <div class="sec-head"><h2 id="facts">Details</h2></div>
      <dl class="kv">
        {row('Id', <span class="mono">{r.id}</span>, r.id)}
        {row('Subscriber', owner ? <a class="link" href={link('subscriptions', owner.name)}>{r.consumer}</a> : <a class="link" href={link(kind.path, { consumer: r.consumer })}>{r.consumer}</a>)}
        {row(capital(r.aggregateType || 'aggregate'), r.aggregateId && <a class="link" href={link('find', { id: r.aggregateId })}>{r.aggregateId}</a>, r.aggregateId)}
        {row('Tenant', r.tenant && <a class="link" href={link('events', { tenant: r.tenant })}>{r.tenant}</a>, r.tenant)}
        {row('Idempotency key', r.idempotencyKey && <span class="mono">{r.idempotencyKey}</span>, r.idempotencyKey)}
        {row('Trace', r.traceId && <><a class="link mono" href={link('find', { id: r.traceId })}>{r.traceId}</a>{traceUrl && <> <a class="link nowrap" href={traceUrl} target="_blank" rel="noreferrer">Open trace</a></>}</>, r.traceId)}
        {row('Written', <At at={r.writtenAt ?? r.createdAt} />)}
        {row('Copied', r.writtenAt && <At at={r.createdAt} />)}
        {row('Failed attempts', r.retryCount > r.maxRetries ? String(r.retryCount) : `${r.retryCount} of ${r.maxRetries}`)}
        {row('Error', r.errorCode && <a class="link mono" href={link(kind.path, kind.noun === 'event' ? { errorCode: r.errorCode, consumer: r.consumer } : { status: r.status, consumer: r.consumer })}>{r.errorCode}</a>)}
        {row('Waits behind', r.heldBy && <a class="link mono" href={link('events', r.heldBy)}>{r.heldBy}</a>)}
        {row('Copy of', r.publishedId && may('outbox:event:view') && <a class="link" href={link('published', r.publishedId)}>the published event</a>)}
        {row('Original', r.originalId && <a class="link mono" href={link('events', r.originalId)}>{r.originalId}</a>)}
        {row('Duplicate of', r.duplicateOf && <a class="link mono" href={link(kind.path, r.duplicateOf)}>{r.duplicateOf}</a>)}
      </dl>
    </section>
  );
}
