import type { JSX } from 'preact';

const icons = {
  bell: <><path d="M4 11V7a4 4 0 0 1 8 0v4l1 1.25H3zM6.75 14h2.5"/></>,
  book: <><path d="M8 4.25C6.5 3 4.5 2.75 2 3v9.5c2.5-.25 4.5 0 6 1.25 1.5-1.25 3.5-1.5 6-1.25V3c-2.5-.25-4.5 0-6 1.25v9.5"/></>,
  clock: <><circle cx="8" cy="8" r="5.5"/><path d="M8 5v3.25l2 1.25"/></>,
  cols: <><path d="M2.5 3.5h11v9h-11zM6.5 3.5v9M10 3.5v9"/></>,
  commands: <><path d="M6 3 2.5 6.5 6 10M3 6.5h6.5a4 4 0 0 1 0 7H7"/></>,
  copy: <><rect x="5.5" y="5.5" width="8" height="8" rx="1.5"/><path d="M10.5 5.5v-2a1 1 0 0 0-1-1h-6a1 1 0 0 0-1 1v6a1 1 0 0 0 1 1h2"/></>,
  db: <><ellipse cx="8" cy="4" rx="5" ry="1.75"/><path d="M3 4v8c0 1 2.2 1.75 5 1.75S13 13 13 12V4M3 8c0 1 2.2 1.75 5 1.75S13 9 13 8"/></>,
  doctor: <><rect x="2.5" y="2.5" width="11" height="11" rx="2.5"/><path d="M8 5.5v5M5.5 8h5"/></>,
  down: <><path d="m4.5 6.5 3.5 3.5 3.5-3.5"/></>,
  events: <><path d="M2 4h12M2 8h12M2 12h7"/></>,
  failures: <><path d="M8 2.5 14 13H2zM8 6.5v3M8 11.25v.01"/></>,
  jobs: <><path d="M3 4.5 4.5 6 7 3M3 11l1.5 1.5L7 9.5M9.5 5H14M9.5 11.5H14"/></>,
  key: <><circle cx="5" cy="11" r="2.5"/><path d="m7 9 6-6M11 5l2 2"/></>,
  left: <><path d="M9.5 4.5 6 8l3.5 3.5"/></>,
  mesh: <><circle cx="3" cy="8" r="1.75"/><circle cx="13" cy="3" r="1.75"/><circle cx="13" cy="13" r="1.75"/><path d="M4.75 8H8c2 0 1.5-5 3.25-5M8 8c2 0 1.5 5 3.25 5"/></>,
  more: <><path d="M3.5 8h.01M8 8h.01M12.5 8h.01" stroke-width="2.25"/></>,
  overview: <><path d="M1.5 8.5h3l2-5 3 9 2-4h3"/></>,
  pause: <><path d="M5.5 3.5v9M10.5 3.5v9"/></>,
  person: <><circle cx="8" cy="5.25" r="2.5"/><path d="M3 13.5c.5-3 2.5-4 5-4s4.5 1 5 4"/></>,
  ping: <><path d="M2.5 8a5.5 5.5 0 0 1 11 0M5 8a3 3 0 0 1 6 0M8 8v5"/></>,
  plus: <><path d="M8 3.5v9M3.5 8h9"/></>,
  replay: <><path d="M13 8a5 5 0 1 1-1.6-3.7M13 2v3h-3"/></>,
  right: <><path d="m6.5 4.5 3.5 3.5-3.5 3.5"/></>,
  sagas: <><path d="M2 4.5h9.5a2.75 2.75 0 0 1 0 5.5H4M6.5 7.5 4 10l2.5 2.5"/></>,
  search: <><circle cx="7" cy="7" r="4.5"/><path d="m10.5 10.5 3.5 3.5"/></>,
  skip: <><path d="M3.5 3.5v9L9 8zM12 3.5v9"/></>,
  stream: <><path d="M2 5.5c2-2 4-2 6 0s4 2 6 0M2 10.5c2-2 4-2 6 0s4 2 6 0"/></>,
  subs: <><path d="M2 8h4c3 0 2-5 5-5h3M6 8h8M6 8c3 0 2 5 5 5h3"/></>,
  theme: <><circle cx="8" cy="8" r="5.5"/><path d="M8 2.5v11A5.5 5.5 0 0 0 8 2.5z" fill="currentColor"/></>,
  webhooks: <><path d="M9 2.5h4.5V7M13.5 2.5 7 9M11 9.5v4H2.5V5h4"/></>,
  x: <><path d="m4.5 4.5 7 7M11.5 4.5l-7 7"/></>,
};

const shapes = {
  dead: <><path d="M5.1 1h5.8L15 5.1v5.8L10.9 15H5.1L1 10.9V5.1z" fill="currentColor"/><path d="m5.5 5.5 5 5M10.5 5.5l-5 5" class="cut"/></>,
  done: <><circle cx="8" cy="8" r="6.5" fill="currentColor"/><path d="m5.25 8.25 2 2 3.5-4.25" class="cut"/></>,
  failed: <><path d="M8 1.75 15 14H1z" fill="currentColor" stroke="currentColor" stroke-linejoin="round"/><path d="M8 6v3.75M8 11.9v.01" class="cut"/></>,
  pending: <><circle cx="8" cy="8" r="5.5" fill="none" stroke="currentColor" stroke-width="1.75"/></>,
  running: <><circle cx="8" cy="8" r="5.5" fill="none" stroke="currentColor" stroke-width="1.75"/><path d="M8 2.5a5.5 5.5 0 0 1 0 11z" fill="currentColor"/></>,
  skipped: <><rect x="2.25" y="2.25" width="11.5" height="11.5" rx="1.5" fill="none" stroke="currentColor" stroke-width="1.75"/><path d="M5.5 8h5" stroke="currentColor" stroke-width="1.75" stroke-linecap="round"/></>,
};

export type IconName = keyof typeof icons;

/** A status has a shape of its own, so that none needs its colour. */
export type Shape = keyof typeof shapes;

export function Icon({ name }: { name: IconName }): JSX.Element {
  return <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">{icons[name]}</svg>;
}

/** The shape alone; give a label where no word stands beside it. */
export function Sign({ shape, label }: { shape: Shape; label?: string }): JSX.Element {
  const said = label ? { role: 'img' as const, 'aria-label': label } : { 'aria-hidden': true };
  return <svg class={`st is-${shape}`} viewBox="0 0 16 16" {...said}>{shapes[shape]}</svg>;
}
