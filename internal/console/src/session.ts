import { effect, signal } from '@preact/signals';

import { api, ask, hostLogin, inOutbox, loggedOut, Problem, type Schemas } from './api/client';
import { say } from './frame/toast';
import { root } from './router';

/** Who uses this console; undefined until the server has said it. */
export const me = signal<Schemas['Me'] | undefined>(undefined);

/** Whether the caller has a permission for all subscribers. */
export function may(permission: string): boolean {
  const all = me.value?.permissions ?? [];
  return all.includes('*') || all.includes(permission);
}

/** Whether the caller has a permission for at least one subscriber. */
export function maySome(permission: string): boolean {
  return may(permission) || (me.value?.permissions.some((p) => p.startsWith(`${permission}@`)) ?? false);
}

/** Whether the caller has a permission for each of the subscribers. Without any, it must be for all. */
export function mayFor(permission: string, subscribers: readonly string[]): boolean {
  return may(permission) || (subscribers.length > 0 && subscribers.every((name) => may(`${permission}@${name}`)));
}

/** The subscribers that a permission must name to reach a subscription. None reaches a webhook endpoint's queue. */
export function scopeOf(sub: Pick<Schemas['Subscription'], 'kind' | 'consumers'> | undefined): readonly string[] {
  return sub?.kind === 'owner' ? sub.consumers : [];
}

/** Whether some of the caller's permissions are limited to subscribers. */
export function ofTeam(): boolean {
  return me.value?.permissions.some((p) => p.includes('@')) ?? false;
}

/** The subject of a sentence about permissions. */
export function caller(): string {
  return me.value?.person ? 'Your account' : 'Your token';
}

/** Where the browser keeps the user's last searches. */
export const findsKey = 'jetmesh.finds';

/** Where it notes whose session it has. Tabs share the cookie, and learn from this note that it has changed. */
const userKey = `jetmesh.user ${root}`;

function forgetUser(): void {
  localStorage.removeItem(findsKey);
  localStorage.removeItem(userKey);
}

/** A session ends with a logout or a 401, in this tab or in another. */
export function followSession(): void {
  effect(() => {
    if (loggedOut.value) forgetUser();
  });
  addEventListener('storage', (e) => {
    if (e.key === userKey && me.peek() && !loggedOut.peek()) location.reload();
  });
}

export async function load(signal: AbortSignal): Promise<void> {
  const found = await ask(api.GET('/api/v1/admin/outbox/me', { signal, ...inOutbox('') }));
  const user = JSON.stringify([found.name, found.permissions]);
  if (localStorage.getItem(userKey) !== user) {
    localStorage.removeItem(findsKey);
    localStorage.setItem(userKey, user);
  }
  me.value = found;
  if (hostOwnsSession()) hostLogin.value ??= 'none';
  if (location.hash.startsWith('#login=')) history.replaceState(history.state, '', location.pathname + location.search);
}

/**
 * Changes the token for a cookie that scripts cannot read. Every session begins in a new document, so it inherits no dialog,
 * message, cache or request of the last one.
 */
export async function logIn(token: string): Promise<void> {
  const headers = { Authorization: `Bearer ${token.trim()}` };
  // The server chooses the cookie's path by the page's address, which a proxy hides.
  await ask(api.POST('/api/v1/admin/outbox/session', { headers, referrer: location.origin + location.pathname, referrerPolicy: 'same-origin', ...inOutbox('') }));
  location.reload();
}

/** The server knows when its own sessions expire, but not when a host's or a proxy's do. */
function hostOwnsSession(): boolean {
  return me.value?.person === true && me.value.expiresAt === undefined;
}

/** A host's user can log out only on the host's page. */
export function canLogOut(): boolean {
  return hostOwnsSession() ? me.value?.logoutUrl !== undefined : me.value?.name !== 'anonymous';
}

export async function logOut(): Promise<void> {
  if (me.value?.logoutUrl) {
    // Not earlier: the other tabs would reload while the host's session still lasts. And Back may restore this document.
    addEventListener('pagehide', () => (loggedOut.value = true));
    location.assign(me.value.logoutUrl);
    return;
  }
  try {
    await ask(api.DELETE('/api/v1/admin/outbox/session', inOutbox('')));
    loggedOut.value = true;
  } catch (e) {
    if (!(e instanceof Problem)) throw e;
    say({ text: `You are still logged in. ${e.message}`, bad: true, then: { word: 'Try again', go: () => void logOut() } });
  }
}
