import { may, maySome } from '../session';

/** The permissions of which a page needs one. Pages that are not listed are open to every token. */
const needs: Record<string, readonly string[]> = {
  failures: ['outbox:event:view'],
  events: ['outbox:event:view'],
  scheduled: ['outbox:event:view'],
  map: ['outbox:subscription:view'],
  topics: ['outbox:subscription:view'],
  subscriptions: ['outbox:subscription:view'],
  commands: ['outbox:compensation-command:view'],
  sagas: ['outbox:saga:view'],
  webhooks: ['outbox:webhook-endpoint:view'],
  jobs: ['outbox:job:view', 'outbox:audit:view'],
  notifications: ['outbox:notification-rule:view'],
  doctor: ['outbox:doctor:view'],
};

/** These pages show the records of all teams at once. */
const unscoped = ['map', 'topics'];

/** Leaves out the pages that the token may not see. */
export function allowed<Page extends { path: string }>(pages: readonly Page[]): Page[] {
  return pages.filter((p) => needs[p.path]?.some(unscoped.includes(p.path) ? may : maySome) ?? true);
}
