import { signal } from '@preact/signals';
import createClient, { createQuerySerializer } from 'openapi-fetch';

import { chosenOutbox, root } from '../router';
import { noteServerTime } from '../time';
import { capital } from '../words';
import { spend } from './budget';
import type { components, paths } from './schema';

export type Schemas = components['schemas'];

/** What the server said instead of an answer, or that it said nothing. */
export class Problem extends Error {
  override name = 'Problem';
  constructor(
    /** 0: there was no answer. */
    readonly status: number,
    readonly code: string,
    detail: string,
    readonly requestId = '',
    readonly fields: readonly { field: string; detail: string }[] = [],
    readonly currentStatus = '',
    /** Of a conflict: who changed the record, and how. */
    readonly lastAction?: Schemas['AuditEntry'],
  ) {
    super(detail);
  }
}

/** Nobody is logged in: the login page asks. This lasts as long as the document. */
export const loggedOut = signal(false);

/** The login page of the program that hosts the console, or 'none' if it names no page. Unset where tokens log in. */
export const hostLogin = signal<string | undefined>(undefined);

/** The address that begins a login at the company's provider, if the server has one. */
export const providerLogin = signal<string | undefined>(undefined);

/** Why the server refuses a person who is logged in. */
export const loginFailure = signal<string | undefined>(undefined);

const patience = 60_000;

/** Repeats an action while the server is busy or another one is away. Its Idempotency-Key lets it happen once. */
async function send(request: Request): Promise<Response> {
  const repeatable = request.headers.has('Idempotency-Key');
  const begun = Date.now();
  for (let wait = 1000; ; wait = Math.min(wait * 2, 30_000)) {
    spend();
    const response = await fetch(request.clone());
    // The API never redirects, so a page at the end of a redirect is the host's login form.
    if (response.redirected && response.headers.get('Content-Type')?.startsWith('text/html')) {
      return new Response('{}', { status: 401, headers: { 'Jetmesh-Login': 'none' } });
    }
    noteServerTime(response.headers.get('Date'));
    const refused = response.headers.get('Jetmesh-Audit') === 'missing'; // it must not happen a minute later
    const busy = (response.status === 429 || response.status === 503) && !refused;
    if (!busy || !repeatable || Date.now() - begun + wait > patience) return response;
    await sleep(Math.max(wait, 1000 * Number(response.headers.get('Retry-After') ?? 0)), request.signal);
  }
}

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const give = () => {
      clearTimeout(timer);
      reject(signal?.reason as Error);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', give);
      resolve();
    }, ms);
    signal?.addEventListener('abort', give, { once: true });
  });
}

const serialize = createQuerySerializer<object>();

/** Options of a call that run it in this outbox, whichever the address names. '' is the server's own, '*' is all. */
export function inOutbox(name: string): { querySerializer: (query: object | undefined) => string } {
  return { querySerializer: (query) => serialize({ ...query, outbox: name || undefined }) };
}

/** Calls by path and method, typed by the server's own description. Calls run in the outbox that the address names. */
export const api = createClient<paths>({
  baseUrl: location.origin + root.slice(0, -1), fetch: send, querySerializer: (query) => inOutbox(chosenOutbox.peek()).querySerializer(query),
});

/** As the server says it, to be followed by others. */
function sentence(text: string): string {
  return capital(text) + (/[.!?]$/.test(text) ? '' : '.');
}

interface Answer<T> {
  data?: T;
  error?: unknown;
  response: Response;
}

/** The answer, or a thrown Problem. */
export async function ask<T>(call: Promise<Answer<T>>): Promise<T> {
  return (await askRecord(call)).value;
}

/** The same with the record's version, to be sent back as If-Match. */
export async function askRecord<T>(call: Promise<Answer<T>>): Promise<{ value: T; etag: string | undefined }> {
  let answer: Answer<T>;
  try {
    answer = await call;
  } catch (e) {
    if (e instanceof DOMException && e.name === 'AbortError') throw e;
    throw new Problem(0, 'no_answer', 'The admin server is not responding.');
  }
  providerLogin.value = answer.response.headers.get('Jetmesh-Login-Provider') ?? providerLogin.value;
  if (answer.response.status === 401) {
    loginFailure.value = answer.response.headers.get('Jetmesh-Login-Failure') ?? undefined;
    hostLogin.value = answer.response.headers.get('Jetmesh-Login') ?? hostLogin.value;
    loggedOut.value = true;
  }
  if (!answer.response.ok) {
    const said = (answer.error ?? {}) as Partial<Schemas['Problem']>;
    throw new Problem(
      answer.response.status, said.code ?? '', sentence(said.detail ?? said.title ?? `The server responded with status ${answer.response.status}`),
      said.requestId, said.errors, said.currentStatus, said.lastAction,
    );
  }
  return { value: answer.data as T, etag: answer.response.headers.get('ETag') ?? undefined };
}
