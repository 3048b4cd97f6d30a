import type { JSX } from 'preact';

import { isJsonType } from '../api/payload';
import { indented, isJson, parse, type Value } from '../jsontext';
import { list } from '../words';
import { isMasked } from './json';
import { unseenIn } from './unseen';

interface Props {
  text: string;
  contentType: string | undefined;
  fault: string | undefined;
  onInput: (text: string) => void;
}

/** Edits a payload. What is not edited stays byte for byte. */
export function PayloadEditor({ text, contentType, fault, onInput }: Props): JSX.Element {
  const json = isJsonType(contentType);
  const unseen = unseenIn(text);
  return (
    <div class="field">
      <div class="editor-head">
        <label for="w-payload">Payload <small>{json ? 'JSON' : contentType}</small></label>
        {json && <button class="link" type="button" disabled={!isJson(text)} onClick={() => onInput(indented(text))}>Format</button>}
      </div>
      <textarea
        class="input mono" id="w-payload" rows={9} spellcheck={false} autocapitalize="off" value={withLineFeeds(text)} aria-invalid={fault !== undefined} aria-describedby={fault && 'w-payload-fault'}
        onInput={(e) => onInput(edited(text, e.currentTarget.value))}
      />
      {unseen.length > 0 && <small>Contains invisible characters: {list(unseen)}.</small>}
      {fault && <small class="fault" id="w-payload-fault">{fault}</small>}
    </div>
  );
}

/** A textarea turns every line break into a line feed. */
function withLineFeeds(text: string): string {
  return text.replace(/\r\n?/g, '\n');
}

/** Applies a textarea's change to the real text, whose other line breaks stay. */
function edited(text: string, typed: string): string {
  const shown = withLineFeeds(text);
  let head = 0, tail = 0; // characters that are unchanged
  const most = Math.min(shown.length, typed.length);
  while (head < most && shown[head] === typed[head]) head++;
  while (tail < most - head && shown.at(-1 - tail) === typed.at(-1 - tail)) tail++;
  const real = (offset: number) => {
    let at = 0;
    for (let i = 0; i < offset; i++) at += text.startsWith('\r\n', at) ? 2 : 1;
    return at;
  };
  const added = typed.slice(head, typed.length - tail);
  return text.slice(0, real(head)) + (text.includes('\r\n') ? added.replaceAll('\n', '\r\n') : added) + text.slice(real(shown.length - tail));
}

/** What is wrong with a payload, and in which line. */
export function payloadFault(text: string, contentType: string | undefined): string | undefined {
  if (!isJsonType(contentType) || isJson(text)) return undefined;
  if (!text.trim()) return 'Enter JSON, such as {}.';
  let good = 0, bad = text.length + 1; // browsers differ in how they report the place: search for it
  while (bad - good > 1) {
    const middle = Math.floor((good + bad) / 2);
    if (isBegun(text.slice(0, middle))) good = middle; else bad = middle;
  }
  while (good > 0 && /[\w.+-]/.test(text.charAt(good - 1))) good--;
  const found = text.slice(good).split('\n')[0]?.slice(0, 20);
  return found ? `Invalid JSON in line ${text.slice(0, good).split('\n').length}, at: ${found}` : 'Invalid JSON: a bracket or a quote is not closed.';
}

/** Whether a text could go on to be JSON. */
function isBegun(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch (e) {
    const { message } = e as Error;
    return /end of|unterminated/i.test(message) || Number(/position (\d+)/.exec(message)?.[1]) >= text.length;
  }
}

/** The name of a field that still holds the server's mask. */
export function maskedField(text: string): string | undefined {
  const root = text.includes('…') || text.includes('\\u2026') ? parse(text) : undefined;
  const values: Value[] = root ? [root] : [];
  for (const value of values) {
    if (isMasked(value)) return value.key;
    for (const child of value.children) values.push(child);
  }
  return undefined;
}
