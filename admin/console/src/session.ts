import { signal } from '@preact/signals';

import { api, ask, hostLogin, inOutbox, loggedOut, type Schemas } from './api/client';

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

/** The subscribers that a permission must name to reach a subscription. None reaches a tap. */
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

export async function load(signal: AbortSignal): Promise<void> {
  me.value = await ask(api.GET('/api/v1/admin/outbox/me', { signal, ...inOutbox('') }));
  if (hostOwnsSession()) hostLogin.value ??= 'none';
  if (location.hash.startsWith('#login=')) history.replaceState(history.state, '', location.pathname + location.search);
  loggedOut.value = false;
}

/** Changes the token for a cookie that scripts cannot read. */
export async function logIn(token: string): Promise<void> {
  const headers = { Authorization: `Bearer ${token.trim()}` };
  // The server chooses the cookie's path by the page's address, which a proxy hides.
  me.value = await ask(api.POST('/api/v1/admin/outbox/session', { headers, referrer: location.origin + location.pathname, referrerPolicy: 'same-origin', ...inOutbox('') }));
  loggedOut.value = false;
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
    location.assign(me.value.logoutUrl);
    return;
  }
  await ask(api.DELETE('/api/v1/admin/outbox/session', inOutbox('')));
  me.value = undefined;
  loggedOut.value = true;
}
