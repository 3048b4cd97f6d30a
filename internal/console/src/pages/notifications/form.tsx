import type { JSX } from 'preact';

import { api, ask, askRecord } from '../../api/client';
import { show } from '../../frame/dialog';
import { say } from '../../frame/toast';
import { type Read, useDraft } from '../../parts/draft';
import { Check, FormDialog, Pick, Text } from '../../parts/form';
import { Icon } from '../../parts/icon';
import { go, link } from '../../router';
import { exactSpan } from '../../time';
import { capital } from '../../words';
import { type Input, type Receiver, type Rule, sources } from './rules';

const base = '/api/v1/admin/outbox/notification-rules';

interface WayInfo { word: string; place: string; hint?: string; format?: Receiver['format']; secret?: string }

const signing = 'Signing secret (optional)';
const ways: Record<string, WayInfo> = {
  email: { word: 'Email', place: 'ops@example.com' },
  slack: { word: 'Slack', format: 'slack', place: 'Incoming webhook URL' },
  teams: { word: 'Teams', format: 'teams', place: 'Workflow webhook URL' },
  pagerduty: { word: 'PagerDuty', format: 'pagerduty', place: 'US region', hint: 'For another region, enter its Events API URL.', secret: 'Integration key' },
  text: { word: 'Other chat', format: 'text', place: 'https://chat.example.com/hooks/…' },
  alert: { word: 'Alert as JSON', format: 'alert', place: 'https://alerts.example.com/jetmesh', secret: signing },
  json: { word: 'Webhook', format: 'json', place: 'https://example.com/failures', hint: 'For integrations: one request per failure.', secret: signing },
  subject: { word: 'NATS subject', place: 'Defaults to the source', hint: 'For integrations: one message per failure, under mesh.notifications.' },
};
const wayChoices = Object.entries(ways).map(([way, { word }]) => [way, word] as const);

interface Way { way: string; target: string; secret: string }

const newWay: Way = { way: 'email', target: '', secret: '' };

function wayOf(to: Receiver): Way {
  return { way: to.kind === 'webhook' ? (to.format ?? 'json') : to.kind, target: to.target ?? '', secret: to.secret ?? '' };
}

function receiverOf({ way, target, secret }: Way): Receiver {
  const to = { ...(target.trim() ? { target: target.trim() } : {}), ...(secret.trim() ? { secret: secret.trim() } : {}) };
  const format = ways[way]?.format;
  return format ? { kind: 'webhook', format, ...to } : { kind: way as Receiver['kind'], ...to };
}

/** The server tells hidden URLs that look alike apart by their order, so it keeps all of them or none. */
function maskHint(to: Way, tell: readonly Way[], stored: readonly Receiver[] = []): string {
  const alike = (w: Way) => w.target === to.target && w.way === to.way;
  const lost = tell.filter(alike).length < stored.map(wayOf).filter(alike).length;
  return lost ? 'Another receiver on this host was changed or removed, so enter this URL again.' : 'Only the host is shown. Leave it as is to keep the current URL.';
}

export function create(again: () => void): void {
  show(<RuleForm again={again} />);
}

export function edit(rule: Rule, etag: string | undefined, again: () => void): void {
  show(<RuleForm read={{ value: rule, etag }} again={again} />);
}

function valuesOf(rule: Rule | undefined) {
  return {
    name: rule?.name ?? 'On call', source: rule?.source ?? 'all', consumer: rule?.consumer ?? '', type: rule?.type ?? '',
    enabled: rule?.enabled ?? true, dedupeWindowSeconds: String(rule?.dedupeWindowSeconds ?? 3600), receivers: rule ? rule.receivers.map(wayOf) : [newWay],
  };
}

function RuleForm({ read, again }: { read?: Read<Rule>; again: () => void }): JSX.Element {
  const { record: rule, values: v, put, save } = useDraft(read, valuesOf, ({ id }) => askRecord(api.GET(`${base}/{id}`, { params: { path: { id } } })));
  const [tell, setTell] = [v.receivers, put('receivers')];
  const change = (at: number, to: Partial<Way>) => setTell(tell.map((w, i) => (i === at ? { ...w, ...to } : w)));
  const send = async (key: string) => {
    const body: Input = {
      name: v.name.trim(), enabled: v.enabled, source: v.source, receivers: tell.map(receiverOf), ...(v.consumer.trim() ? { consumer: v.consumer.trim() } : {}), ...(v.type.trim() ? { type: v.type.trim() } : {}),
      dedupeWindowSeconds: Number(v.dedupeWindowSeconds),
    };
    const kept = rule
      ? await save(key, (header) => ask(api.PUT(`${base}/{id}`, { params: { path: { id: rule.id }, header }, body })))
      : await ask(api.POST(base, { params: { header: { 'Idempotency-Key': key } }, body }));
    if (kept.warnings?.length) say({ text: `Saved ${kept.name}. ${kept.warnings.join(' ')}`, bad: true });
    else say({ text: rule ? `Saved ${kept.name}` : `Created ${kept.name}. Send a test to check that it reaches you` });
    if (!rule) go(link('notifications', kept.id));
    again();
  };
  const windows = [...new Set([300, 900, 3600, 14_400, 86_400, 604_800, Number(v.dedupeWindowSeconds)])].sort((a, b) => a - b);
  const known = Object.entries(sources).map(([name, word]) => [name, capital(word)] as const);
  return (
    <FormDialog title={rule ? `Edit ${rule.name}` : 'New rule'} button={rule ? 'Save changes' : 'Create rule'} send={send}>
      <Text name="name" label="Name" value={v.name} change={put('name')} />
      <Pick name="source" label="When" value={v.source} change={put('source')} choices={v.source in sources ? known : [...known, [v.source, v.source]]} />
      <div class="cols cols-2">
        <Text name="consumer" label="Subscriber" value={v.consumer} change={put('consumer')} placeholder="Any" />
        <Text name="type" label="Type" value={v.type} change={put('type')} placeholder="Any" />
      </div>
      <fieldset class="told">
        <legend>Receivers</legend>
        {tell.map((to, i) => (
          <div class="told-one" key={i}>
            <Pick name={`receivers.${i}`} label="Channel" value={to.way} change={(way) => change(i, { way, secret: '' })} choices={wayChoices} />
            <div class="stack-s">
              <Text
                name={`receivers.${i}.target`} label="Destination" first={!rule && i === 0} value={to.target} change={(target) => change(i, { target })} placeholder={ways[to.way]?.place}
                hint={to.target.endsWith('…') ? maskHint(to, tell, rule?.receivers) : ways[to.way]?.hint}
              />
              {ways[to.way]?.secret && (
                <Text
                  name={`receivers.${i}.secret`} label={ways[to.way]?.secret ?? ''} value={to.secret} change={(secret) => change(i, { secret })}
                  hint={to.secret === '…' && 'Hidden. Leave it as is to keep the current value.'}
                />
              )}
            </div>
            <button class="btn btn-quiet btn-icon" type="button" aria-label={`Remove receiver ${i + 1}`} onClick={() => setTell(tell.filter((_w, at) => at !== i))}><Icon name="x" /></button>
          </div>
        ))}
        {tell.length < 10 && <button class="btn btn-quiet" type="button" onClick={() => setTell([...tell, newWay])}><Icon name="plus" />Add receiver</button>}
      </fieldset>
      <Pick name="dedupeWindowSeconds" label="Minimum time between repeats" value={v.dedupeWindowSeconds} change={put('dedupeWindowSeconds')} choices={windows.map((s) => [String(s), exactSpan(s)])} />
      <Check label="Enabled" value={v.enabled} change={put('enabled')} />
    </FormDialog>
  );
}
