import type { JSX } from 'preact';

import { clock, full, now, span } from '../time';

/** How long ago: "26 min". The exact time stands in its title. */
export function Ago({ at }: { at: string | undefined }): JSX.Element | null {
  if (!at) return null;
  return <time dateTime={at} title={full(at)}>{span(now.value - Date.parse(at))}</time>;
}

/** The time of day: "02:41:08". */
export function At({ at }: { at: string | undefined }): JSX.Element | null {
  if (!at) return null;
  return <time dateTime={at} title={full(at)}>{clock(at)}</time>;
}
