import type { ComponentChildren, JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';

import { Refused } from '../../actions/act';
import { api, ask, Problem } from '../../api/client';
import { base64Of, textOf } from '../../api/payload';
import { close, closer, Dialog } from '../../frame/dialog';
import { say } from '../../frame/toast';
import { newKey } from '../../key';
import { maskedField, PayloadEditor, payloadFault } from '../../parts/editor';
import { go, link } from '../../router';
import { capital } from '../../words';
import type { Detail, Kind } from './kind';
import { useKnown } from './known';
import { caller } from '../../session';

const hidden = '…'; // as the server puts it in place of what nobody may see
const erased = 'application/vnd.jetmesh.erased';

/** Why something cannot be written again from what is known here. */
export function whyNoCopy(r: Detail): string | undefined {
  if (r.withheld) return `${caller()} lacks ${r.withheld}, which is needed to read the payload.`;
  if (r.trimmed || r.contentType === erased) return 'The payload is no longer stored.';
  if (textOf(r) === undefined) return `The console cannot edit ${r.contentType ?? 'this payload'}. Use the command line.`;
  const secret = Object.entries(r.headers ?? {}).some(([name, value]) => value.includes(hidden) || name.toLowerCase() === 'webhook.endpoint');
  return secret ? 'The headers contain hidden secrets. Use the command line.' : undefined;
}

interface Form { consumer: string; type: string; aggregateType: string; aggregateId: string; idempotencyKey: string; maxRetries: string; payload: string }

/** A form for a new event or command; with one that exists, for its like. */
export function Write({ kind, like }: { kind: Kind; like?: Detail }): JSX.Element {
  const known = useKnown(kind);
  const key = useRef(newKey());
  const [form, setForm] = useState<Form>({
    consumer: like?.consumer ?? '', type: like?.type ?? '', aggregateType: like?.aggregateType ?? '', aggregateId: like?.aggregateId ?? '', idempotencyKey: '', maxRetries: '',
    payload: like ? (textOf(like) ?? '') : '{}',
  });
  const [tried, setTried] = useState(false);
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState<Problem>();
  const faults: Partial<Record<string, string>> = { ...Object.fromEntries(problem?.fields.map((f) => [f.field, f.detail]) ?? []), ...(tried ? check(form, like) : {}) };
  const noun = kind.noun === 'event' ? 'an event' : 'a command';

  const send = async () => {
    setTried(true);
    if (busy) return;
    if (Object.keys(check(form, like)).length > 0) {
      requestAnimationFrame(() => document.querySelector<HTMLElement>('dialog [aria-invalid="true"]')?.focus());
      return;
    }
    const done = closer();
    setBusy(true);
    setProblem(undefined);
    try {
      const { record, existing, differs } = await write(kind, form, like, key.current);
      done();
      go(link(kind.path, record.id));
      say({ text: !existing ? `Wrote ${form.type}` : differs ? 'Nothing was written: a different record already has this key. Showing that record' : 'Nothing was written: this record already exists. Showing it' });
    } catch (e) {
      if (!(e instanceof Problem)) throw e;
      if (e.status >= 400 && e.status < 500) key.current = newKey();
      setProblem(e);
    } finally {
      setBusy(false);
    }
  };

  const marked = new Set(['payload']);
  const text = (name: keyof Form, word: string, more: { hint?: ComponentChildren; values?: readonly string[]; field?: string; first?: boolean } = {}) => {
    marked.add(more.field ?? name);
    const fault = faults[more.field ?? name];
    return (
      <div class="field">
        <label for={`w-${name}`}>{word}{more.hint && <small> {more.hint}</small>}</label>
        <input
          class="input" id={`w-${name}`} autocomplete="off" spellcheck={false} value={form[name]} list={more.values ? `w-${name}-list` : undefined} {...(more.first ? { 'data-first': true } : {})}
          aria-invalid={fault !== undefined} aria-describedby={fault && `w-${name}-fault`} onInput={(e) => setForm({ ...form, [name]: e.currentTarget.value })}
        />
        {more.values && <datalist id={`w-${name}-list`}>{more.values.map((v) => <option key={v} value={v} />)}</datalist>}
        {fault && <small class="fault" id={`w-${name}-fault`}>{capital(fault)}</small>}
      </div>
    );
  };
  return (
    <Dialog
      class="wide" firm title={like ? `Write a copy of ${like.type}` : `Write ${noun}`} onSubmit={() => void send()}
      text={like ? `Writes a new ${kind.noun} with your changes. The original is not changed.` : `It is handled like any other ${kind.noun}, and recorded in the audit log.`}
      foot={<><button class="btn" type="button" onClick={close}>Cancel</button><button class="btn btn-main" disabled={busy}>{busy ? 'Writing…' : 'Write'}</button></>}
    >
      <div class="pairs">
        {text('consumer', 'Subscriber', { values: known['consumer'] ?? [], first: true })}
        {text('type', kind.noun === 'event' ? 'Type' : 'Command', { values: known[kind.typeField] ?? [], field: kind.typeField })}
        {text('aggregateType', 'Aggregate type', { values: known['aggregateType'] ?? [] })}
        {text('aggregateId', 'Aggregate id')}
        {text('idempotencyKey', 'Idempotency key', { hint: '(optional; prevents duplicates)' })}
        {text('maxRetries', 'Max attempts', { hint: '(optional)' })}
      </div>
      <PayloadEditor text={form.payload} contentType={like?.contentType} fault={faults['payload']} onInput={(payload) => setForm({ ...form, payload })} />
      {problem && <Refused problem={problem} marked={marked} />}
    </Dialog>
  );
}

function check(form: Form, like: Detail | undefined): Partial<Record<string, string>> {
  const faults: Partial<Record<string, string>> = {};
  for (const name of ['consumer', 'type', 'aggregateType', 'aggregateId'] as const) {
    if (!form[name].trim()) faults[name === 'type' ? 'eventType' : name] = 'Required.';
  }
  if (faults['eventType']) faults['commandType'] = faults['eventType'];
  if (!/^\d*$/.test(form.maxRetries.trim()) || Number(form.maxRetries) > 1000) faults['maxRetries'] = 'Enter a number up to 1000.';
  const masked = like && maskedField(form.payload);
  const payload = masked ? `The value of ${masked} is hidden from you: enter it, or remove the field.` : payloadFault(form.payload, like?.contentType);
  if (payload) faults['payload'] = payload;
  return faults;
}

interface Written { record: { id: string }; existing: boolean; differs?: boolean }

function write(kind: Kind, form: Form, like: Detail | undefined, key: string): Promise<Written> {
  const body = {
    consumer: form.consumer.trim(), aggregateType: form.aggregateType.trim(), aggregateId: form.aggregateId.trim(), [kind.typeField]: form.type.trim(),
    ...(form.idempotencyKey.trim() ? { idempotencyKey: form.idempotencyKey.trim() } : {}), ...(form.maxRetries.trim() ? { maxRetries: Number(form.maxRetries) } : {}),
    headers: like?.headers, contentType: like?.contentType, payloadBase64: base64Of(form.payload),
  };
  const options = { params: { header: { 'Idempotency-Key': key } }, body: body as never };
  return kind.noun === 'event' ? ask(api.POST('/api/v1/admin/outbox/events', options)) : ask(api.POST('/api/v1/admin/outbox/compensation-commands', options));
}
