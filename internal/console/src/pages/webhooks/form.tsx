import type { JSX } from 'preact';

import { ping } from '../../actions/ping';
import { api, ask, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { show } from '../../frame/dialog';
import { say } from '../../frame/toast';
import { type Read, useDraft } from '../../parts/draft';
import { Check, FormDialog, Pick, Text } from '../../parts/form';
import { Icon } from '../../parts/icon';
import { useTopicNames } from '../../parts/subscriptions';
import { go, link } from '../../router';
import { may } from '../../session';
import { list, number } from '../../words';
import { replay } from './acts';
import { type Endpoint, hasMissed, readAgain, topicsConsumer } from './endpoints';
import { newSecret, SecretField } from './secret';

type Input = Schemas['WebhookEndpointInput'];

const base = '/api/v1/admin/outbox/webhook-endpoints';

/** Fields that are typed; they become what the API takes when the form is sent. */
const start = {
  name: '', url: '', secret: '', source: 'published', eventTypes: '', consumers: '', tenants: '', tenant: '', signingEnabled: true, signatureScheme: '', method: '', contentType: '', headers: '', successStatusMin: '', successStatusMax: '',
  retryClientErrors: true, requestTimeoutSeconds: '', concurrency: '', ratePerSecond: '', maxRetries: '', disableAfterSeconds: '',
};

type Values = typeof start;

const numbers = ['successStatusMin', 'successStatusMax', 'requestTimeoutSeconds', 'concurrency', 'ratePerSecond', 'maxRetries', 'disableAfterSeconds'] as const;

function valuesOf(e: Endpoint | undefined): Values {
  if (!e) return { ...start, secret: newSecret() };
  const text = (n: number | undefined) => (n ? String(n) : '');
  return {
    ...start, name: e.name, url: e.url, source: e.consumers.join() === topicsConsumer ? 'published' : 'written', eventTypes: e.eventTypes.join(', '), consumers: e.consumers.join(', '), tenants: e.tenant ? 'one' : e.allTenants ? 'all' : '', tenant: e.tenant ?? '', signingEnabled: e.signingEnabled, signatureScheme: e.signatureScheme ?? '',
    method: e.method ?? '', contentType: e.contentType ?? '', headers: Object.entries(e.headers ?? {}).map(([k, v]) => `${k}: ${v}`).join('\n'), retryClientErrors: e.retryClientErrors ?? true,
    ...Object.fromEntries(numbers.map((n) => [n, text(e[n])])),
  };
}

function words(text: string): string[] {
  return text.split(/[,\s]+/).filter(Boolean);
}

function consumersOf(v: Values): string[] {
  return v.source === 'published' ? [topicsConsumer] : words(v.consumers);
}

function inputOf(v: Values): Input {
  const pairs = v.headers.split('\n').filter((line) => line.trim()).map((line) => {
    const at = line.indexOf(':');
    return at < 0 ? [line.trim(), ''] : [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
  // What is no number goes as it is: the server says so at its field.
  const given = numbers.filter((n) => v[n].trim()).map((n) => [n, Number.isNaN(Number(v[n])) ? v[n] : Number(v[n])]);
  return {
    name: v.name.trim(), url: v.url.trim(), signingEnabled: v.signingEnabled, retryClientErrors: v.retryClientErrors,
    ...(v.secret && v.signingEnabled ? { secret: v.secret } : {}), ...(consumersOf(v).length ? { consumers: consumersOf(v) } : {}), ...(words(v.eventTypes).length ? { eventTypes: words(v.eventTypes) } : {}),
    ...(v.signatureScheme ? { signatureScheme: v.signatureScheme as NonNullable<Input['signatureScheme']> } : {}), ...(v.method ? { method: v.method as NonNullable<Input['method']> } : {}),
    ...(v.contentType.trim() ? { contentType: v.contentType.trim() } : {}), ...(pairs.length ? { headers: Object.fromEntries(pairs) as Record<string, string> } : {}),
    ...(v.tenants === 'one' ? { tenant: v.tenant.trim() } : {}), ...(v.tenants === 'all' ? { allTenants: true } : {}), ...(Object.fromEntries(given) as Partial<Input>),
  };
}

export function create(again: () => void): void {
  show(<EndpointForm again={again} />);
}

export function edit(endpoint: Endpoint, etag: string | undefined, again: () => void): void {
  show(<EndpointForm read={{ value: endpoint, etag }} again={again} />);
}

/** Names to choose from; of very many, none. */
function useConsumers(wanted: boolean): string[] {
  const asks = wanted && may('outbox:subscription:view');
  const live = useLive(`consumers ${String(asks)}`, async (signal) => (asks ? (await ask(api.GET('/api/v1/admin/outbox/subscriptions', { signal }))).items : []), { every: 0 });
  const names = [...new Set(live.value?.flatMap((s) => s.consumers))].filter((c) => c !== topicsConsumer).sort();
  return names.length > 20 ? [] : names;
}

const sources = [['published', 'Published to topics'], ['written', 'Written for subscribers']] as const;

const tenantChoices = [['', 'Only events without a tenant'], ['one', 'One tenant'], ['all', 'All tenants']] as const;

const tenantHints: Record<string, string> = {
  '': 'If an event has a tenant, it is not sent, and the endpoint needs attention.',
  one: 'For an endpoint of a customer.',
  all: 'The receiver sees the events of every customer.',
};

const namedHint = 'Comma-separated. The tenant gets the types that you name. A prefix such as order.* matches only types in the catalogue.';

const mostOffered = 12;

/** The published types of an endpoint. It offers the topics that match the word being typed. */
function TopicsField({ value, change }: { value: string; change: (value: string) => void }): JSX.Element {
  const topics = useTopicNames();
  const last = /[^,\s]*$/.exec(value)?.[0] ?? '';
  const begun = topics.includes(last) || !topics.some((t) => t.includes(last)) ? '' : last;
  const chosen = words(value.slice(0, value.length - begun.length));
  const offered = topics.filter((t) => t.includes(begun) && !chosen.includes(t));
  const unknown = may('outbox:subscription:view') ? chosen.filter((t) => !topics.includes(t)) : [];
  const hint = `Comma-separated event types, without *. Earlier events are not sent.${unknown.length > 0 ? ` Not published so far: ${list(unknown)}.` : ''}`;
  return (
    <>
      <Text name="eventTypes" label="Topics" value={value} change={change} hint={hint} />
      {offered.length > 0 && (
        <div class="btns" role="group" aria-label="Add a topic">
          {offered.slice(0, mostOffered).map((t) => <button key={t} class="btn" type="button" onClick={() => change([...chosen, t].join(', '))}><Icon name="plus" />{t}</button>)}
          {offered.length > mostOffered && <span class="faint">Type to find {number(offered.length - mostOffered)} more.</span>}
        </div>
      )}
    </>
  );
}

function EndpointForm({ read, again }: { read?: Read<Endpoint>; again: () => void }): JSX.Element {
  const { record: endpoint, values: v, put, save } = useDraft(read, valuesOf, readAgain);
  const known = useConsumers(!endpoint);
  const send = async (key: string) => {
    const body = inputOf(v);
    if (endpoint) {
      const saved = await save(key, (header) => ask(api.PUT(`${base}/{id}`, { params: { path: { id: endpoint.id }, header }, body })));
      const missed = hasMissed(saved) && !hasMissed(endpoint);
      say({ text: `Saved ${body.name}`, ...(missed && { then: { word: 'Send missed events', go: () => replay({ endpoint: saved, etag: undefined, again }) } }) });
    } else {
      const made = await ask(api.POST(base, { params: { header: { 'Idempotency-Key': key } }, body }));
      const warnings = made.warnings?.join('. Warning: ');
      say({ text: `Created ${made.name}. ${warnings ? `Warning: ${warnings}` : 'It receives events from now on'}`, bad: Boolean(warnings), then: { word: 'Send ping', go: () => void ping(made.id, made.name) } });
      go(link('webhooks', made.id));
    }
    again();
  };
  return (
    <FormDialog title={endpoint ? `Edit ${endpoint.name}` : 'New endpoint'} text={!endpoint && 'The endpoint receives events as HTTP requests. Failed deliveries are retried.'} button={endpoint ? 'Save changes' : 'Create endpoint'} send={send}>
      <Text name="name" label="Name" first value={v.name} change={put('name')} placeholder="Fulfilment partner" />
      <Text name="url" label="URL" keyboard="url" value={v.url} change={put('url')} placeholder="https://hooks.example.com/orders" hint={endpoint && 'Only the host is shown. Leave it as is to keep the current URL.'} />
      {!endpoint && <Pick name="source" label="Events" value={v.source} change={put('source')} choices={sources} hint="Cannot be changed later." />}
      {v.source === 'written' && <Text
        name="consumers" label="Subscribers" value={v.consumers} change={put('consumers')} placeholder="webhook" readOnly={endpoint !== undefined}
        hint={endpoint ? 'Cannot be changed. Create another endpoint for other subscribers.' : `Comma-separated. Cannot be changed later.${known.length ? ` Available: ${list(known)}.` : ''}`}
      />}
      {!endpoint?.tenant && !endpoint?.owner && <Pick name="allTenants" label="Tenants" value={v.tenants} change={put('tenants')} choices={tenantChoices.slice(endpoint?.allTenants ? 1 : 0)} hint={tenantHints[v.tenants]} />}
      {v.tenants === 'one' && <Text name="tenant" label="Tenant" value={v.tenant} change={put('tenant')} readOnly={Boolean(endpoint?.tenant)} hint="The value of the header tenant. Cannot be changed later." />}
      {consumersOf(v).includes(topicsConsumer)
        ? <TopicsField value={v.eventTypes} change={put('eventTypes')} />
        : <Text name="eventTypes" label="Event types" value={v.eventTypes} change={put('eventTypes')} placeholder={v.tenants === 'one' ? 'All in the catalogue' : 'All'} hint={v.tenants === 'one' ? namedHint : 'Comma-separated, such as order.created or order.*'} />}
      {!endpoint && v.signingEnabled && <SecretField value={v.secret} change={put('secret')} />}
      <details class="more-settings">
        <summary>Advanced settings</summary>
        <div class="stack">
          <Check label="Sign requests" value={v.signingEnabled} change={put('signingEnabled')} hint="Lets the receiver verify that requests come from you." />
          {endpoint && !endpoint.signingEnabled && v.signingEnabled && <SecretField value={v.secret} change={put('secret')} />}
          <div class="cols cols-2">
            <Pick name="signatureScheme" label="Signature" value={v.signatureScheme} change={put('signatureScheme')} choices={[['', 'Default'], ['sha256', 'sha256'], ['standard', 'Standard Webhooks'], ['both', 'Both']]} />
            <Pick name="method" label="Method" value={v.method} change={put('method')} choices={[['', 'POST (default)'], ['PUT', 'PUT'], ['PATCH', 'PATCH'], ['DELETE', 'DELETE']]} />
          </div>
          <Text name="contentType" label="Content type" value={v.contentType} change={put('contentType')} placeholder="Same as the event" />
          <Text name="headers" label="Headers" lines={3} value={v.headers} change={put('headers')} placeholder="Authorization: Bearer …" hint={endpoint?.headers ? 'One per line. Leave … in place to keep a hidden value.' : 'One per line. Values are hidden after saving.'} />
          <div class="cols cols-2">
            <Text name="successStatusMin" label="Lowest success status" keyboard="numeric" value={v.successStatusMin} change={put('successStatusMin')} placeholder="200" />
            <Text name="successStatusMax" label="Highest success status" keyboard="numeric" value={v.successStatusMax} change={put('successStatusMax')} placeholder="299" />
            <Text name="requestTimeoutSeconds" label="Timeout (seconds)" keyboard="numeric" value={v.requestTimeoutSeconds} change={put('requestTimeoutSeconds')} placeholder="15" />
            <Text name="maxRetries" label="Max attempts" keyboard="numeric" value={v.maxRetries} change={put('maxRetries')} placeholder="300" />
            <Text name="concurrency" label="Concurrent requests" keyboard="numeric" value={v.concurrency} change={put('concurrency')} placeholder="16" />
            <Text name="ratePerSecond" label="Requests per second" keyboard="numeric" value={v.ratePerSecond} change={put('ratePerSecond')} placeholder="No limit" />
          </div>
          <Text name="disableAfterSeconds" label="Disable after failing for (seconds)" keyboard="numeric" value={v.disableAfterSeconds} change={put('disableAfterSeconds')} placeholder="432000" hint="Defaults to 5 days. Enter -1 to never disable." />
          <Check label="Retry 4xx responses" value={v.retryClientErrors} change={put('retryClientErrors')} hint="If off, a 4xx response exhausts the event immediately." />
        </div>
      </details>
    </FormDialog>
  );
}
