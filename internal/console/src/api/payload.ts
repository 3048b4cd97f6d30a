import { fieldText } from '../jsontext';
import { api } from './client';

/** A record with a payload. Its field payload has passed through JSON.parse: never show or send that. */
export interface Message {
  payloadText?: string;
  payloadBase64?: string;
  payloadHidden?: boolean;
  contentType?: string;
  headers?: Record<string, string>;
  withheld?: string;
  trimmed?: boolean;
}

/** Adds payloadText, the payload as it was written, to every record that the API returns. */
export function keepPayloads(): void {
  api.use({
    async onResponse({ response }) {
      if (!response.ok) return undefined;
      const body = await response.clone().text();
      const text = body.includes('"payload":') ? fieldText(body, 'payload') : undefined;
      return text === undefined ? undefined : new Response(`{"payloadText":${JSON.stringify(text)},${body.slice(1)}`, response);
    },
  });
}

/**
 * The payload as text that encodes to the same bytes; undefined if it is binary or hidden. The content type decides:
 * a protobuf message may be valid UTF-8 by chance, and editing it as text would break its length prefixes.
 */
export function textOf(m: Message): string | undefined {
  if (m.payloadText !== undefined) return m.payloadText;
  if (m.payloadHidden || !isTextType(m.contentType)) return undefined;
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(Uint8Array.from(atob(m.payloadBase64 ?? ''), (c) => c.charCodeAt(0)));
  } catch {
    return undefined;
  }
}

/** A payload is sent in base64, since JSON would lose the white space around it. */
export function base64Of(text: string): string {
  return btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(''));
}

function isTextType(contentType = 'application/json'): boolean {
  return /^text\/|^[^;]*[/+-](json|ndjson|xml|yaml|toml|urlencoded|javascript|graphql|sql)\s*(;|$)|;\s*charset=/i.test(contentType);
}

export function isJsonType(contentType = 'application/json'): boolean {
  return /^(application\/json|[^;]*\+json)\s*(;|$)/i.test(contentType);
}
