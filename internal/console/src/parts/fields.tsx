import '../style/fields.css';

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { api, ask, inOutbox } from '../api/client';
import { useLive } from '../api/live';
import type { components } from '../api/schema';
import { link } from '../router';
import { second } from '../time';
import { list, number } from '../words';
import { Part } from './states';

type TypeFields = components['schemas']['TypeFields'];

const step = 30;
const few = 5;

/** The fields of an event type, and the subscriptions that read each. */
export function Fields({ eventType, heading: Heading }: { eventType: string; heading: 'h2' | 'h3' }): JSX.Element {
  const live = useLive(`fields ${eventType}`, (signal) => ask(api.GET('/api/v1/admin/outbox/contracts/fields', { signal, params: { query: { eventType } }, ...inOutbox('') })), { every: 30 * second });
  return (
    <section class="sec" aria-label="Fields">
      <div class="sec-head"><Heading>Fields</Heading></div>
      <Part live={live} what="the fields" rows={3}>{(of) => <Known key={eventType} of={of} />}</Part>
    </section>
  );
}

function Known({ of }: { of: TypeFields }): JSX.Element {
  const [most, setMost] = useState(step);
  return (
    <div class="stack-s">
      {of.fields.length === 0 ? <p class="dim">No fields are known. They appear when a handler that decodes this type into a struct has started.</p> : (
        <table class="table payload-fields">
          <thead><tr><th scope="col">Field</th><th scope="col">Type</th><th scope="col">Read by</th></tr></thead>
          <tbody>
            {of.fields.slice(0, most).map((f) => (
              <tr key={f.path}>
                <td class="mono">{f.path}</td>
                <td class="dim">{f.type}{of.writerKnown && !f.written && ', not written'}</td>
                <td>{f.readers.length > 0 ? <Readers names={f.readers} /> : <span class="dim">{of.unknownReaders.length > 0 ? 'cannot tell' : 'nobody'}</span>}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {of.fields.length > most && <p class="pager"><span>{number(most)} of {number(of.fields.length)}</span><button class="link" type="button" onClick={() => setMost(most + 5 * step)}>Show more</button></p>}
      {of.unknownReaders.length > 0 && <p class="dim payload-readers">Cannot tell which fields these read: {unknown(of.unknownReaders)}.</p>}
      {of.fields.length > 0 && !of.writerKnown && <p class="faint">These are the fields that handlers read. Writers may send more.</p>}
    </div>
  );
}

function unknown(readers: TypeFields['unknownReaders']): string {
  const shown = readers.slice(0, few).map((r) => `${r.subscription} (${r.reason})`);
  return list(readers.length > few ? [...shown, `${number(readers.length - few)} more`] : shown);
}

function Readers({ names }: { names: readonly string[] }): JSX.Element {
  const [all, setAll] = useState(false);
  const shown = all ? names : names.slice(0, few);
  return (
    <>
      {shown.map((name, i) => <span key={name}>{i > 0 && ', '}<a class="link" href={link('subscriptions', name)}>{name}</a></span>)}
      {shown.length < names.length && <> and <button class="link" type="button" onClick={() => setAll(true)}>{number(names.length - few)} more</button></>}
    </>
  );
}
