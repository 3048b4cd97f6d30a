import { signal } from '@preact/signals';

let ahead = 0;

/** The server's clock decides how old things are. */
export function noteServerTime(date: string | null): void {
  const at = date === null ? NaN : Date.parse(date);
  if (!Number.isNaN(at) && Math.abs(at + 500 - (Date.now() + ahead)) > 1500) ahead = at + 500 - Date.now();
}

/** The same as now, but of this moment. */
export function exactNow(): number {
  return Date.now() + ahead;
}

/** The server's time in milliseconds. Components that read it are drawn anew each second. */
export const now = signal(Date.now());

setInterval(() => {
  if (!document.hidden) now.value = exactNow();
}, 1000);

const stored = 'jetmesh.zone';

/** Whether times are those of UTC or of this machine. */
export const zone = signal<'utc' | 'local'>(
  (new URLSearchParams(location.search).get('tz') ?? localStorage.getItem(stored)) === 'local' ? 'local' : 'utc',
);

export function changeZone(): void {
  zone.value = zone.value === 'utc' ? 'local' : 'utc';
  localStorage.setItem(stored, zone.value);
}

export const second = 1000;
export const minute = 60 * second;
export const hour = 60 * minute;
export const day = 24 * hour;

/** "38 ms", "0.4 s", "26 min", "2 h 13 min", "3 days". */
export function span(ms: number): string {
  if (ms < 0) return '0 s';
  if (ms > 0 && ms < 100) return `${ms < 10 ? Math.round(ms * 10) / 10 : Math.round(ms)} ms`;
  if (ms < 10 * second) return `${Math.round(ms / 100) / 10} s`;
  if (ms < minute) return `${Math.round(ms / second)} s`;
  if (ms < hour) return `${Math.floor(ms / minute)} min`;
  if (ms < day) {
    const rest = Math.floor((ms % hour) / minute);
    return `${Math.floor(ms / hour)} h` + (rest ? ` ${rest} min` : '');
  }
  const days = Math.floor(ms / day);
  return days === 1 ? '1 day' : `${days} days`;
}

/** "1 min 30 s", for a setting, which must not be rounded. */
export function exactSpan(seconds: number): string {
  const ms = seconds * second;
  const amounts = [ms - (ms % day), (ms % day) - (ms % hour), (ms % hour) - (ms % minute), ms % minute];
  return amounts.filter(Boolean).map(span).join(' ') || span(0);
}

/** Kept: making one takes longer than all that it formats on a page. */
const formats = new Map<string, Intl.DateTimeFormat>();

function parts(at: number, options: Intl.DateTimeFormatOptions): string {
  const key = zone.value + JSON.stringify(options);
  let format = formats.get(key);
  if (!format) {
    format = new Intl.DateTimeFormat('en-GB', { hourCycle: 'h23', ...options, ...(zone.value === 'utc' ? { timeZone: 'UTC' } : {}) });
    formats.set(key, format);
  }
  return format.format(at);
}

/** "02:41:08", of another day "Fri 14:10", of another week "3 Dec 14:10". */
export function clock(iso: string | number): string {
  const at = typeof iso === 'number' ? iso : Date.parse(iso);
  const date = (t: number) => parts(t, { dateStyle: 'short' });
  if (date(at) === date(now.value)) return parts(at, { timeStyle: 'medium' });
  const time = parts(at, { hour: '2-digit', minute: '2-digit' });
  if (Math.abs(now.value - at) < 6 * day) return `${parts(at, { weekday: 'short' })} ${time}`;
  const year = (t: number) => parts(t, { year: 'numeric' });
  return `${parts(at, { day: 'numeric', month: 'short', ...(year(at) === year(now.value) ? {} : { year: 'numeric' }) })} ${time}`;
}

/** "from 01:43 to 01:44", of the minute that ends then. */
export function minuteUntil(iso: string): string {
  const end = Date.parse(iso);
  const time = (at: number) => parts(at, { hour: '2-digit', minute: '2-digit' });
  return `from ${time(end - minute)} to ${time(end)}`;
}

/** "02:41:08.031". */
export function exactClock(iso: string): string {
  return parts(Date.parse(iso), { hour: '2-digit', minute: '2-digit', second: '2-digit', fractionalSecondDigits: 3 });
}

/** "2026-12-20 02:41:08 UTC", for titles. */
export function full(iso: string | number): string {
  const at = new Date(iso);
  if (zone.value === 'utc') return at.toISOString().slice(0, 19).replace('T', ' ') + ' UTC';
  const local = new Date(at.getTime() - at.getTimezoneOffset() * minute);
  return local.toISOString().slice(0, 19).replace('T', ' ') + ' local time';
}

/** Puts the times in a sentence of the server into the chosen zone. A flag's value stays, since it is to be copied. */
export function withTimes(text: string): string {
  return text.replace(/(?<!--[\w-]+[ =]|\S)\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/g, (iso) => (Number.isNaN(Date.parse(iso)) ? iso : full(iso)));
}
