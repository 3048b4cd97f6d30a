import { useState } from 'preact/hooks';

import { Problem } from '../api/client';

/** A record with its version, to be sent back as If-Match. */
export interface Read<R> { value: R; etag: string | undefined }

/** A conflict that the form has taken in, so that it can be sent again. */
export class Merged extends Problem {}

interface Draft<R, V> {
  /** The record as it was last read; undefined for a new one. */
  record: R | undefined;
  values: V;
  put: <K extends keyof V>(name: K) => (value: V[K]) => void;
  /** Sends a change of the record with the headers that it needs. */
  save: <T>(key: string, send: (header: { 'Idempotency-Key': string; 'If-Match'?: string }) => Promise<T>) => Promise<T>;
}

const same = (a: unknown, b: unknown) => JSON.stringify(a) === JSON.stringify(b);

/**
 * The values of a form for a record. If somebody else has changed the record, saving fails once, and the form takes over their
 * changes of the fields that its user has left alone.
 */
export function useDraft<R, V extends object>(first: Read<R> | undefined, valuesOf: (record: R | undefined) => V, read: (record: R) => Promise<Read<R>>): Draft<R, V> {
  const [base, setBase] = useState(first);
  const [values, setValues] = useState(() => valuesOf(first?.value));
  return {
    record: base?.value, values,
    put: (name) => (value) => setValues((old) => ({ ...old, [name]: value })),
    save: async (key, send) => {
      try {
        return await send({ 'Idempotency-Key': key, ...(base?.etag ? { 'If-Match': base.etag } : {}) });
      } catch (e) {
        if (!base || !(e instanceof Problem) || e.status !== 412) throw e;
        const fresh = await read(base.value);
        const [before, theirs] = [valuesOf(base.value), valuesOf(fresh.value)];
        const changed = (Object.keys(theirs) as (keyof V & string)[]).filter((name) => !same(before[name], theirs[name]));
        setBase(fresh);
        setValues((ours) => ({ ...ours, ...Object.fromEntries(changed.filter((name) => same(ours[name], before[name])).map((name) => [name, theirs[name]])) }));
        const clashes = changed.filter((name) => !same(values[name], before[name]) && !same(values[name], theirs[name])).map((field) => {
          const value = theirs[field];
          return { field, detail: `was changed${typeof value === 'string' ? ` to “${value}”` : ''} meanwhile, which saving overwrites` };
        });
        const message = 'Nothing was saved, because somebody else has made changes. The form now has theirs and yours: check it, and send it again.';
        throw new Merged(e.status, e.code, message, e.requestId, clashes, '', e.lastAction);
      }
    },
  };
}
