import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';

import { ActButton, Refused } from '../../actions/act';
import { api, ask, Problem } from '../../api/client';
import { base64Of, textOf } from '../../api/payload';
import { close, closer, Dialog, show } from '../../frame/dialog';
import { say } from '../../frame/toast';
import { newKey } from '../../key';
import { maskedField, PayloadEditor, payloadFault } from '../../parts/editor';
import { Bar } from '../../parts/states';
import { go, link } from '../../router';
import { caller, may } from '../../session';
import { nameOf } from './deeds';
import type { Detail } from './kind';

interface Props { event: Detail; etag: string | undefined; after: (refused?: Problem) => void }

function whyNotReplace(r: Detail): string | undefined {
  if (!may('outbox:event:skip')) return `${caller()} lacks outbox:event:skip.`;
  if (r.withheld) return `${caller()} lacks ${r.withheld}.`;
  if (r.replacedBy) return 'It has already been replaced.';
  return textOf(r) === undefined ? `The console cannot edit ${r.contentType ?? 'this payload'}. Use jetmesh events replace.` : undefined;
}

/** Offered for an event that could be replayed. */
export function ReplaceButton(props: Props): JSX.Element | null {
  if (props.event.status !== 'failed' && props.event.status !== 'skipped') return null;
  return <ActButton permission="outbox:event:create" not={whyNotReplace(props.event)} onClick={() => show(<Replace {...props} />)}>Edit and replay…</ActButton>;
}

/** Links an original and its replacement. */
export function Replacement({ of: r }: { of: Detail }): JSX.Element | null {
  if (r.replacedBy) return <Bar kind="is-info" shape="skipped">This event was replaced by <a class="link" href={link('events', r.replacedBy)}>an edited copy</a>.</Bar>;
  return r.replaces ? <Bar kind="is-info" shape="skipped">This event is an edited copy of <a class="link" href={link('events', r.replaces)}>the original</a>, which was skipped.</Bar> : null;
}

function Replace({ event, etag, after }: Props): JSX.Element {
  const key = useRef(newKey());
  const [text, setText] = useState(() => textOf(event) ?? '');
  const [reason, setReason] = useState('');
  const [fault, setFault] = useState<string>();
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState<Problem>();
  const version = useRef(etag);
  const ready = !busy && reason.trim() !== '';

  const send = async () => {
    const wrong = payloadFault(text, event.contentType);
    setFault(wrong);
    if (!ready || wrong) return;
    const done = closer();
    setBusy(true);
    setProblem(undefined);
    try {
      const replacement = await ask(api.POST('/api/v1/admin/outbox/events/{id}/replace', {
        params: { path: { id: event.id }, header: { 'Idempotency-Key': key.current, ...(version.current ? { 'If-Match': version.current } : {}) } },
        body: { payloadBase64: base64Of(text), reason: reason.trim() },
      }));
      done();
      go(link('events', replacement.id));
      say({ text: `Replaced ${nameOf(event)}` });
    } catch (e) {
      if (!(e instanceof Problem)) throw e;
      if (e.status >= 400 && e.status < 500) key.current = newKey(); // that answer is kept under the old one
      if (e.status === 412 && !e.lastAction) version.current = undefined; // only a retry came between: keep the edit, and let it be sent again
      setProblem(e);
      after(e);
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog
      class="wide" firm title={`Edit and replay ${nameOf(event)}`} onSubmit={() => void send()}
      text="This event is skipped, and an edited copy is written with the same trace id and headers. The copy comes after all newer events, and the taps and webhook endpoints of its subscriber get it too."
      foot={<><button class="btn" type="button" onClick={close}>Cancel</button><button class="btn btn-main" disabled={!ready}>{busy ? 'Replaying…' : 'Replay edited event'}</button></>}
    >
      <PayloadEditor text={text} contentType={event.contentType} fault={fault} onInput={setText} />
      {maskedField(text) && <p class="dim">Hidden fields keep their values if you leave them as <code>"…"</code>.</p>}
      {event.headers?.['jetmesh-event-id'] && <p class="dim">The log keeps the first payload. Other subscribers get that one, and so does a rebuild.</p>}
      <div class="field">
        <label for="act-why">Reason</label>
        <input class="input" id="act-why" maxLength={1024} value={reason} onInput={(e) => setReason(e.currentTarget.value)} placeholder="Recorded in the audit log" />
      </div>
      {problem && <Refused problem={problem} />}
    </Dialog>
  );
}
