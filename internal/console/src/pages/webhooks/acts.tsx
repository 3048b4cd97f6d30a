import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { act } from '../../actions/act';
import { api, ask } from '../../api/client';
import { everywhere } from '../../api/outboxes';
import { show } from '../../frame/dialog';
import { say } from '../../frame/toast';
import { useDraft } from '../../parts/draft';
import { FormDialog, Pick, Text } from '../../parts/form';
import { go, link } from '../../router';
import { second, span } from '../../time';
import { count } from '../../words';
import { type Endpoint, hasMissed, readAgain } from './endpoints';
import { newSecret, SecretField } from './secret';

const base = '/api/v1/admin/outbox/webhook-endpoints/{id}';

interface Target { endpoint: Endpoint; etag: string | undefined; again: () => void }

const headers = (key: string, etag: string | undefined) => ({ 'Idempotency-Key': key, ...(etag ? { 'If-Match': etag } : {}) });

export function enable({ endpoint: { id, name }, etag, again }: Target): void {
  act({
    title: `Enable ${name}?`, text: 'Waiting events are sent first, followed by new ones.', button: 'Enable',
    run: ({ reason, key }) => ask(api.POST(`${base}/enable`, { params: { path: { id }, header: headers(key, etag) }, body: reason ? { reason } : {} })),
    done: { text: `Enabled ${name}` }, after: again,
  });
}

export function disable({ endpoint, etag, again }: Target): void {
  const { id, name } = endpoint;
  act({
    title: `Disable ${name}?`, text: 'Events wait without using up attempts until the endpoint is enabled again.', button: 'Disable', reason: 'required',
    run: ({ reason, key }) => ask(api.POST(`${base}/disable`, { params: { path: { id }, header: headers(key, etag) }, body: reason ? { reason } : {} })),
    done: { text: `Disabled ${name}`, then: { word: 'Undo: enable', go: () => enable({ endpoint, etag: undefined, again }) } }, after: again,
  });
}

export function remove({ endpoint: { id, name }, etag, again }: Target): void {
  act({
    title: `Delete ${name}?`, text: 'Waiting events will not be sent. This cannot be undone.', button: 'Delete endpoint', danger: true, reason: 'none', confirm: name,
    run: async ({ key }) => {
      await ask(api.DELETE(base, { params: { path: { id }, header: headers(key, etag) } }));
      go(link('webhooks'));
    },
    done: { text: `Deleted ${name}` }, after: again,
  });
}

/** Sends one event to this endpoint once more. */
export function sendAgain(endpoint: Endpoint, eventId: string, eventType: string, again: () => void): void {
  const { id, name } = endpoint;
  act({
    title: `Resend ${eventType}?`, text: endpoint.enabled ? `The event is sent again to ${name} only, even if it was already delivered.` : `${name} is disabled. The event will wait until it is enabled.`, button: 'Resend',
    run: ({ reason, key }) => ask(api.POST(`${base}/redeliver`, { params: { path: { id }, header: { 'Idempotency-Key': key } }, body: { eventId, ...(reason ? { reason } : {}) }, ...everywhere() })),
    done: { text: `Resending ${eventType} to ${name}` }, after: again,
  });
}

export function replay(target: Target): void {
  show(<Replay {...target} />);
}

function Replay({ endpoint, again }: Target): JSX.Element {
  const { id, name } = endpoint;
  const missedSince = hasMissed(endpoint) ? endpoint.unsent?.tenantsSince : undefined;
  const [opened] = useState(() => Date.now()); // a repeated request must be the same
  const [which, setWhich] = useState(missedSince ? 'missed' : 'failed');
  const [seconds, setSeconds] = useState('86400');
  const verb = which === 'failed' ? 'Replay' : 'Resend';
  const send = async (key: string) => {
    const body = which === 'missed' && missedSince ? { from: missedSince, missedOnly: true } : { from: new Date(opened - Number(seconds) * second).toISOString(), failedOnly: which === 'failed' };
    const job = await ask(api.POST(`${base}/replay`, { params: { path: { id }, header: { 'Idempotency-Key': key } }, body, ...everywhere() }));
    const but = job.otherOutboxes ? `, but none of ${job.otherOutboxes.join(', ')}` : '';
    const leftOut = job.withoutCopy ? `. Left out: ${count(job.withoutCopy, 'published event')} without a copy for endpoints` : '';
    if ('id' in job) say({ text: `${verb}ing ${count(job.total, 'event')} to ${name}${but}${leftOut}`, then: { word: 'View job', go: () => go(link('jobs', job.id)) } });
    again();
  };
  return (
    <FormDialog title={`${verb} events to ${name}`} text="Other endpoints and handlers are not affected." button={`${verb} events`} send={send}>
      <Pick name="failedOnly" label="Events" value={which} change={setWhich} choices={[...(missedSince ? [['missed', 'Send those missed before tenants were chosen'] as const] : []), ['failed', 'Replay the exhausted'], ['all', 'Resend all, including delivered']]} />
      {which !== 'missed' && <Pick name="from" label="From the last" value={seconds} change={setSeconds} choices={[3600, 28_800, 86_400, 604_800].map((s) => [String(s), span(s * second)])} />}
    </FormDialog>
  );
}

export function rotate(target: Target): void {
  show(<Rotate {...target} />);
}

function Rotate({ endpoint, etag, again }: Target): JSX.Element {
  const { id, name } = endpoint;
  const { save } = useDraft({ value: endpoint, etag }, () => ({}), readAgain);
  const [secret, setSecret] = useState(newSecret);
  const [overlap, setOverlap] = useState('86400');
  const [reason, setReason] = useState('');
  const now = overlap === '0';
  const send = async (key: string) => {
    const { warnings = [] } = await save(key, (header) => ask(api.POST(`${base}/rotate`, {
      params: { path: { id }, header }, body: { secret, ...(now ? { expireNow: true } : { overlapSeconds: Number(overlap) }), ...(reason.trim() ? { reason: reason.trim() } : {}) },
    })));
    const old = now ? 'The old secret has expired' : `The old secret stays valid for ${span(Number(overlap) * second)}`;
    say({ text: [`${name} has a new secret. ${old}`, ...warnings].join('. Warning: '), bad: warnings.length > 0 });
    again();
  };
  return (
    <FormDialog title={`Rotate the secret for ${name}`} text="Requests are signed with both secrets until the old one expires. Share the new secret with the receiver before then." button="Rotate secret" send={send}>
      <SecretField value={secret} change={setSecret} />
      <Pick name="overlapSeconds" label="Old secret expires in" value={overlap} change={setOverlap} choices={[0, 3600, 86_400, 604_800, 2_592_000].map((s) => [String(s), s ? span(s * second) : 'Expire now'])} />
      <Text name="reason" label="Reason" value={reason} change={setReason} placeholder="Recorded in the audit log" />
    </FormDialog>
  );
}
