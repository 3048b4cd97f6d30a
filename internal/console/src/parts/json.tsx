import '../style/payload.css';

import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';

import { isJsonType, type Message, textOf } from '../api/payload';
import { parse, type Value } from '../jsontext';
import { caller, me } from '../session';
import { count } from '../words';
import { copy } from './copy';
import { Marked } from './unseen';

const openDepth = 3;
const openItems = 20;
const moreItems = 200;
const openLength = 2000;

/** Whether the server has put its mask in place of this field's value. */
export function isMasked({ key, text }: Value): boolean {
  if (key === undefined || (text !== '"…"' && text !== '"\\u2026"')) return false;
  const name = (JSON.parse(key) as string).toLowerCase();
  return me.value?.hiddenFields?.some((field) => field.toLowerCase() === name) ?? false;
}

/** Lays out JSON without changing a value; other text stays as it is. Deep and long parts are folded. */
export function Code({ text, raw = false }: { text: string; raw?: boolean }): JSX.Element {
  const value = useMemo(() => (raw ? undefined : parse(text)), [text, raw]);
  return value ? <pre class="json" tabIndex={0}><Tree value={value} depth={0} /></pre> : <pre class="json json-wrap" tabIndex={0}><Long text={text} /></pre>;
}

/** For values of the console's own. A payload goes to Code, as text. */
export function Json({ value }: { value: Record<string, string> }): JSX.Element {
  return <Code text={JSON.stringify(value)} />;
}

function Tree({ value, depth }: { value: Value; depth: number }): JSX.Element {
  const [shown, setShown] = useState(depth < openDepth ? openItems : 0);
  const { text, children } = value;
  if (isMasked(value)) return <span class="x">hidden</span>;
  if (text !== '{' && text !== '[') return <span class={text.startsWith('"') ? 's' : 'n'}><Long text={text} /></span>;
  const [end, noun] = text === '{' ? ['}', 'field'] : [']', 'item'];
  const more = (word: string) => <button class="copy x" type="button" onClick={() => setShown(shown + moreItems)}>{word}</button>;
  if (children.length === 0) return <>{text + end}</>;
  if (shown === 0) return more(`${text} ${count(children.length, noun)} ${end}`);
  const indent = '  '.repeat(depth);
  return (
    <>
      {text}{'\n'}
      {children.slice(0, shown).map((child, i) => (
        <span key={i}>
          {indent}{'  '}{child.key && <><span class="k"><Long text={child.key} /></span>: </>}<Tree value={child} depth={depth + 1} />{i < children.length - 1 && ','}{'\n'}
        </span>
      ))}
      {children.length > shown && <>{indent}{'  '}{more(count(children.length - shown, `more ${noun}`))}{'\n'}</>}
      {indent}{end}
    </>
  );
}

function Long({ text }: { text: string }): JSX.Element {
  const [open, setOpen] = useState(false);
  if (open || text.length <= openLength) return <Marked text={text} />;
  const head = text.slice(0, openLength).replace(/\p{Cs}$/u, ''); // not half a character
  return <><Marked text={head} />{' '}<button class="copy x" type="button" onClick={() => setOpen(true)}>{count(text.length - head.length, 'more character')}</button></>;
}

function whyNoPayload(m: Message): string {
  if (m.payloadHidden) return `The payload is hidden: ${m.contentType ?? 'it'} cannot be decoded, so it cannot be searched for hidden fields.`;
  return m.trimmed ? 'The payload, key, headers and attempts were dropped to make room for newer commands.' : 'No payload.';
}

/** The payload of a record, as far as the token may see it. It scrolls, so that a long one leaves room for what follows. */
export function Payload({ of }: { of: Message }): JSX.Element {
  const [raw, setRaw] = useState(false);
  const plain = useMemo(() => textOf(of), [of]);
  if (of.withheld) return <section class="sec"><h2>Payload</h2><p class="dim">{caller()} lacks <code>{of.withheld}</code>.</p></section>;
  const text = plain ?? of.payloadBase64 ?? '';
  const json = of.payloadText !== undefined;
  return (
    <section class="sec payload">
      <div class="sec-head">
        <h2>Payload</h2><span class="faint">{of.contentType ?? 'application/json'}{plain === undefined && text && ', shown in base64'}</span>
        {text && (
          <span class="end btns">
            <button class="link" type="button" aria-label="Copy payload" onClick={() => void copy(text, plain === undefined ? 'the payload in base64' : 'the payload')}>Copy</button>
            {json && <button class="link" type="button" aria-pressed={raw} onClick={() => setRaw(!raw)}>Raw</button>}
          </span>
        )}
      </div>
      {text ? <Code text={text} raw={raw || !json} /> : <p class="dim">{whyNoPayload(of)}</p>}
      {plain === undefined && text && (
        <p class="dim">The console cannot decode {of.contentType}.{!isJsonType(of.contentType) && Boolean(me.value?.hiddenFields?.length) && ' Hidden fields are hidden only in JSON.'}</p>
      )}
    </section>
  );
}

export function Headers({ of }: { of: Message }): JSX.Element | null {
  const headers = Object.entries(of.headers ?? {});
  if (of.withheld || headers.length === 0) return null;
  return (
    <section class="sec">
      <div class="sec-head"><h2>Headers</h2></div>
      <dl class="kv">{headers.map(([k, v]) => <><dt class="mono" key={k}>{k}</dt><dd class="mono"><Marked text={v} /></dd></>)}</dl>
    </section>
  );
}
