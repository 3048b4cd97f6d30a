import type { Cause } from './frame/status';
import { root } from './router';

const sections: Record<Cause['code'], string> = {
  'server-away': 'docs/operating/runbook.md#a-server-is-down',
  'relay-missing': 'docs/operating/runbook.md#no-active-relay',
  'relay-silent': 'docs/operating/runbook.md#silent-outbox',
  'outbox-unanswered': 'docs/operating/runbook.md#silent-outbox',
  'events-waiting': 'docs/operating/runbook.md#stuck-events',
  'events-failing': 'docs/operating/runbook.md#failed-events',
  'commands-exhausted': 'docs/operating/runbook.md#exhausted-commands',
  'sagas-dead': 'docs/operating/runbook.md#dead-sagas',
  'subscription-paused': 'docs/operating/runbook.md#subscription-lag',
  'subscription-unattended': 'docs/operating/runbook.md#subscription-lag',
  'endpoint-disabled': 'docs/operating/runbook.md#failing-webhooks',
  'endpoint-failing': 'docs/operating/runbook.md#failing-webhooks',
};

/** Scheduled events that are due, but not in the outbox. */
export function isOverdue(c: Cause): boolean {
  return c.code === 'events-waiting' && (c.errorCode?.startsWith('scheduled_') ?? false);
}

/** Recurring events that are late, wrong, or need a look otherwise. */
export function isRecurring(c: Cause): boolean {
  return c.code === 'events-waiting' && (c.errorCode?.startsWith('recurring_') ?? false);
}

/** Aggregates of an ordered subscription that wait behind a retrying event. */
export function isBlocked(c: Cause): boolean {
  return c.errorCode === 'aggregate_blocked' && c.kind === 'subscription';
}

/** Aggregates whose events wait behind an exhausted event. */
export function isHeld(c: Cause): boolean {
  return c.code === 'events-waiting' && c.errorCode === 'aggregate_held';
}

/** Events that their handler has postponed. */
export function arePostponed(c: Cause): boolean {
  return c.code === 'events-waiting' && c.errorCode === 'events_postponed';
}

export function isStoppedService(c: Cause): boolean {
  return c.errorCode === 'service_stopped';
}

/** A failing process or server, or a slow relay: doctor has the details. */
export function isDoctors(c: Cause): boolean {
  return c.code === 'events-waiting' && c.kind === 'relay';
}

/** The address of the runbook's section about a cause. The admin server serves the manual. */
export function runbookOf(c: Cause): string {
  if (c.flowId) return root + 'docs/operating/runbook.md#stuck-flows';
  if (isRecurring(c)) return root + 'docs/reference/recurring.md#what-can-go-wrong';
  if (c.errorCode?.startsWith('subscription_') && c.kind === 'subscription') return root + sections['subscription-unattended'];
  if (isDoctors(c) && c.errorCode !== 'relay_behind') return root + 'docs/operating/runbook.md#' + (c.errorCode === 'process_failing' ? 'a-process-keeps-failing' : 'doctor-checks');
  if (c.errorCode === 'commands_overdue') return root + 'docs/operating/runbook.md#overdue-commands';
  if (c.errorCode === 'commands_failing') return root + 'docs/operating/runbook.md#failing-commands';
  if (arePostponed(c)) return root + 'docs/guide/failures.md#wait-for-another-event';
  if (isHeld(c)) return root + 'docs/operating/runbook.md#held-events';
  return root + (isOverdue(c) ? 'docs/guide/scheduling.md#overdue-events' : sections[isBlocked(c) ? 'events-failing' : c.code]);
}
