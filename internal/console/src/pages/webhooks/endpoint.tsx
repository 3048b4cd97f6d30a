import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import { ActButton } from '../../actions/act';
import { ping } from '../../actions/ping';
import { api, ask, askRecord } from '../../api/client';
import { hold, useLive } from '../../api/live';
import { inScope } from '../../api/outboxes';
import { Causes, Diagnosis } from '../../parts/conditions';
import { Pane } from '../../parts/beside';
import { CountList } from '../../parts/counts';
import { Icon } from '../../parts/icon';
import { narrow } from '../../parts/narrow';
import { Bar, Part, State } from '../../parts/states';
import { Mark } from '../../parts/status';
import { Ago, At } from '../../parts/when';
import { link, place } from '../../router';
import { may } from '../../session';
import { full, second, span } from '../../time';
import { count, number } from '../../words';
import { LastHour } from '../subscriptions/pane';
import { disable, enable, remove, replay, rotate } from './acts';
import { type Attempt, Deliveries, keyOf } from './deliveries';
import { Answer, Delivery } from './delivery';
import { conditionOf, type Endpoint, gaveUp, hasMissed, topicsConsumer } from './endpoints';
import { edit } from './form';

const right = 'outbox:webhook-endpoint:update';

/** One endpoint: what was sent to it, what it answered, and its settings. */
export function EndpointView({ id, changed }: { id: string; changed: () => void }): JSX.Element {
  const cursor = place.value.query.get('cursor') ?? undefined;
  const open = place.value.query.get('delivery') ?? undefined;
  const outcome = place.value.query.get('outcome') ?? undefined;
  const limit = narrow.value ? 15 : 50; // the settings stand below them there
  const live = useLive(`endpoint ${id}`, (signal) => askRecord(api.GET('/api/v1/admin/outbox/webhook-endpoints/{id}', { params: { path: { id } }, signal })));
  const sent = useLive(`deliveries ${id} ${limit} ${cursor ?? ''} ${outcome ?? ''}`, (signal) => ask(api.GET('/api/v1/admin/outbox/webhook-deliveries', { params: { query: { endpointId: id, outcome, cursor, limit } }, signal })), {
    newer: (shown, fresh) => fresh.items.filter((a) => Date.parse(a.startedAt) > Date.parse(shown.items[0]?.startedAt ?? a.startedAt)).length,
  });
  useEffect(() => (open ? hold() : undefined), [open]); // the row that is open stays where it is
  const again = () => {
    live.again();
    sent.again();
    changed();
  };
  if (live.error?.status === 404 && !live.value) return <State icon="webhooks" title="Endpoint not found"><a class="btn" href={link('webhooks')}>All endpoints</a></State>;
  return (
    <Part live={live} what="this endpoint">{({ value: endpoint, etag }) => {
      const delivery = open && <Delivery key={open} endpoint={endpoint} attempt={sent.value?.items.find((a) => keyOf(a) === open)} again={again} />;
      const list = (
        <section class="sec" aria-label="Deliveries">
          <div class="sec-head"><h2>Deliveries to {endpoint.name}</h2><a class="link" href={link('webhooks', id, { outcome: outcome ? '' : 'failed' })}>{outcome ? 'Show all' : 'Show failures'}</a>{sent.newer > 0 && !cursor && <button class="link end" type="button" onClick={sent.again}>{sent.newer >= limit ? `${limit} or more` : sent.newer} newer</button>}</div>
          <Deliveries live={sent} endpoint={endpoint} open={open} again={again} />
        </section>
      );
      const actions = <Actions endpoint={endpoint} etag={etag} again={again} />;
      if (narrow.value) {
        return delivery || (
          <Pane name={endpoint.name} text={<Matter endpoint={endpoint} last={cursor || outcome ? undefined : sent.value?.items[0]} />} back={{ href: link('webhooks'), word: 'Webhooks' }} live={live}>
            {actions}
            <EventCounts subscription={endpoint.subscription} />
            {list}
            <Facts endpoint={endpoint} />
          </Pane>
        );
      }
      return (
        <div class="cols cols-pane">
          {list}
          {delivery || (
            <Pane name={endpoint.name} text={<Matter endpoint={endpoint} last={cursor || outcome ? undefined : sent.value?.items[0]} />} back={{ href: link('webhooks'), word: 'Webhooks' }} live={live}>
              {actions}
              <EventCounts subscription={endpoint.subscription} />
              <Facts endpoint={endpoint} />
            </Pane>
          )}
        </div>
      );
    }}</Part>
  );
}

/** Does it take its events, and if not, why? */
function Matter({ endpoint: e, last }: { endpoint: Endpoint; last: Attempt | undefined }): JSX.Element {
  const { shape, word } = conditionOf(e);
  const except = e.pausedUntil ? ['paused', 'disabled', 'retrying'] : ['disabled', 'retrying'];
  const answer = last && <> Last response: {last.status ?? 'none'}, <Ago at={last.startedAt} /> ago.</>;
  return (
    <>
      <p><Mark shape={shape}>{word}</Mark></p>
      <p class="dim">
        {!e.enabled && <>Disabled by {e.enabledChangedBy || 'an operator'} <Ago at={e.enabledChangedAt} /> ago{e.enabledReason && `: ${e.enabledReason}`}. Events wait until it is enabled.</>}
        {e.enabled && e.pausedUntil && <>The endpoint asked for a pause until <At at={e.pausedUntil} />. Events wait until then.{answer}</>}
        {e.enabled && !e.pausedUntil && (e.failingSince ? <>Failing for <Ago at={e.failingSince} />. Deliveries are retried automatically.{answer}</> : <>{word === 'healthy' && last && 'The endpoint is accepting events.'}{answer}</>)}
      </p>
      <Causes health={e.health} except={except} />
      <Diagnosis health={e.health} except={except} />
    </>
  );
}

const configured = 'This endpoint is set in the configuration of a process. Edit it there and restart the process.';

function Actions({ endpoint, etag, again }: { endpoint: Endpoint; etag: string | undefined; again: () => void }): JSX.Element {
  const [answer, setAnswer] = useState<Attempt>();
  const target = { endpoint, etag, again };
  const not = endpoint.configured && configured;
  const undecided = Boolean(endpoint.unsent?.tenantsSince && !endpoint.unsent.chosenAt);
  const press = async () => {
    setAnswer(await ping(endpoint.id, endpoint.name));
    again();
  };
  return (
    <div class="stack-s">
      <div class="btns">
        {undecided && <ActButton main permission={right} onClick={() => edit(endpoint, etag, again)}>Choose tenants…</ActButton>}
        {hasMissed(endpoint) && <ActButton main permission={right} onClick={() => replay(target)}>Send missed events…</ActButton>}
        <ActButton icon="ping" main={!gaveUp(endpoint) && !undecided && !hasMissed(endpoint)} permission={right} not={not} onClick={() => void press()}>Send ping</ActButton>
        {endpoint.enabled
          ? <ActButton permission={right} onClick={() => disable(target)}>Disable…</ActButton>
          : <ActButton main={gaveUp(endpoint)} permission={right} onClick={() => enable(target)}>Enable…</ActButton>}
        <ActButton icon="replay" permission={right} not={not || (endpoint.owner !== undefined && 'This endpoint is a subscriber itself. Replay its events from the Events page.')} onClick={() => replay(target)}>Replay or resend…</ActButton>
        <ActButton permission={right} not={not} onClick={() => edit(endpoint, etag, again)}>Edit…</ActButton>
        <ActButton icon="key" permission={right} not={not || (!endpoint.signingEnabled && 'Signing is off. Edit the endpoint to turn it on.')} onClick={() => rotate(target)}>Rotate secret…</ActButton>
        <ActButton danger permission={right} not={not} onClick={() => remove(target)}>Delete…</ActButton>
      </div>
      {endpoint.configured && <p class="faint">{configured} You can only enable or disable it here.</p>}
      {answer && (
        <div class="stack-s" role="status">
          <Bar kind={answer.succeeded ? 'is-info' : 'is-bad'} shape={answer.succeeded ? 'done' : 'dead'} end={<button class="btn btn-quiet btn-icon" type="button" aria-label="Hide response" onClick={() => setAnswer(undefined)}><Icon name="x" /></button>}>
            {answer.status ? `The ping returned ${answer.status} in ${span(answer.durationMs)}.` : `The ping got no response: ${answer.error ?? answer.errorCode ?? ''}`}
          </Bar>
          {answer.answer && <Answer text={answer.answer} />}
        </div>
      )}
    </div>
  );
}

function EventCounts({ subscription: name }: { subscription: string }): JSX.Element | null {
  const allowed = may('outbox:subscription:view');
  const live = useLive(`subscription ${name}`, async (signal) => (allowed ? ask(api.GET('/api/v1/admin/outbox/subscriptions/{name}', { params: { path: { name } }, signal, ...inScope() })) : null));
  return live.value ? <CountList sub={live.value} /> : null;
}

function Facts({ endpoint: e }: { endpoint: Endpoint }): JSX.Element {
  const headers = Object.keys(e.headers ?? {});
  const ends = e.secrets?.map((s) => s.endsAt).find(Boolean);
  const facts: [string, ComponentChildren][] = [
    ['URL', e.url],
    ['Event types', `${e.eventTypes.length ? e.eventTypes.join(', ') : 'all'} from ${e.consumers.map((c) => (c === topicsConsumer ? 'topics' : c)).join(', ')}`],
    ['Subscriber', e.owner],
    e.tenant ? ['Tenant', e.tenant] : ['Tenants', e.allTenants ? 'all' : 'none chosen: only events without a tenant'],
    ['Allowed types', e.tenant && [...e.namedTypes ?? [], 'those of the catalogue'].join(', ')],
    ['Header filter', Object.entries(e.match ?? {}).map(([name, value]) => `${name}=${value}`).join(', ')],
    ['Delivery', [e.ordered && 'ordered by aggregate', (e.batchSize ?? 1) > 1 && `batches of up to ${e.batchSize ?? 1}`].filter(Boolean).join(', ')],
    ['Transformation', e.transform && <span class="mono">{e.transform}</span>],
    ['Credentials', [e.tls?.ca && 'custom CA', e.tls?.certificate && 'client certificate', e.oauth && `OAuth as ${e.oauth.clientId ?? ''}`].filter(Boolean).join(', ')],
    ['Signature', e.signingEnabled ? <>{e.signatureScheme === 'both' ? 'Standard Webhooks and sha256' : e.signatureScheme || 'sha256'}{ends && <>; the old secret expires at <time dateTime={ends}>{full(ends)}</time></>}</> : 'none'],
    ['Headers', headers.join(', ')],
    ['Request', [e.method, e.contentType].filter(Boolean).join(', ')],
    ['Success statuses', e.successStatusMin || e.successStatusMax ? `${e.successStatusMin ?? 200} to ${e.successStatusMax ?? 299}` : ''],
    ['4xx responses', e.retryClientErrors === false && 'not retried'],
    ['Limits', [e.requestTimeoutSeconds && `${e.requestTimeoutSeconds} s timeout`, e.concurrency && `${number(e.concurrency)} concurrent`, e.ratePerSecond && `${number(e.ratePerSecond)} per second`, e.maxRetries && count(e.maxRetries, 'attempt')].filter(Boolean).join(', ')],
    ['Updated', e.updatedAt && <><Ago at={e.updatedAt} /> ago{e.updatedBy && ` by ${e.updatedBy}`}</>],
  ];
  return (
    <>
      {!e.configured && <Stats id={e.id} />}
      {e.queued ? <Queue endpoint={e} /> : may('outbox:subscription:view') && <Activity subscription={e.subscription} />}
      {!e.configured && <dl class="kv">{facts.filter(([, value]) => value).map(([word, value]) => <><dt key={word}>{word}</dt><dd>{value}</dd></>)}</dl>}
    </>
  );
}

function Stats({ id }: { id: string }): JSX.Element | null {
  const s = useLive(`stats ${id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/webhook-endpoints/{id}/stats', { params: { path: { id } }, signal })), { every: 10 * second }).value;
  if (!s?.attempts) return null;
  return <p>Success rate {Math.floor((100 * s.succeeded) / s.attempts)}% over {count(s.attempts, 'recent attempt')}. Median {span(s.p50Ms)}, p99 {span(s.p99Ms)}.</p>;
}

function Queue({ endpoint: { waiting, waitingUnknown, subscription } }: { endpoint: Endpoint }): JSX.Element {
  return <p>{waitingUnknown ? 'The waiting events could not be counted.' : waiting ? `${count(waiting, 'event')} waiting.` : 'No events are waiting.'} <a class="link" href={link('dead-letters', { subscription })}>View dead letters</a></p>;
}

function Activity({ subscription: name }: { subscription: string }): JSX.Element {
  const live = useLive(`subscription ${name}`, (signal) => ask(api.GET('/api/v1/admin/outbox/subscriptions/{name}', { params: { path: { name } }, signal })));
  if (live.error?.status === 404 && !live.value) return <p class="dim">No events have been sent yet.</p>;
  return (
    <section class="sec" aria-label="Activity">
      <p><a class="link" href={link('dead-letters', { subscription: name })}>View dead letters</a></p>
      <LastHour subscription={name} />
    </section>
  );
}
