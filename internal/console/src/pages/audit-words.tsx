import type { ComponentChildren } from 'preact';

import type { Schemas } from '../api/client';
import { displayName } from '../parts/names';
import { link } from '../router';
import { full } from '../time';
import { count } from '../words';

// A bulk request only starts a job, which may refuse every record.
const verbs: Record<string, string> = {
  replayEvent: 'replayed event', skipEvent: 'skipped event', failEvent: 'marked as failed event', dispatchEvent: 'marked as handled event', enqueueEvent: 'wrote event',
  replaceEvent: 'edited and replayed event', cancelRun: 'cancelled the run of event', cancelRunAndSkip: 'skipped event',
  replayEvents: 'asked to replay events', skipEvents: 'asked to skip events', failEvents: 'asked to mark events as failed', dispatchEvents: 'asked to mark events as handled',
  replayCommand: 'replayed command', skipCommand: 'skipped command', failCommand: 'marked as failed command', succeedCommand: 'marked as handled command', runCommand: 'started command', enqueueCommand: 'wrote command',
  replayCommands: 'asked to replay commands', skipCommands: 'asked to skip commands', failCommands: 'asked to mark commands as failed', succeedCommands: 'asked to mark commands as handled',
  replaySaga: 'replayed saga', skipSagaStep: 'skipped a step of saga',
  retryFlow: 'retried flow', undoFlow: 'undid flow', skipFlowUndo: 'skipped an undo of flow', resolveFlow: 'resolved flow',
  replayDeadLetter: 'replayed dead letter', discardDeadLetter: 'discarded dead letter', replayDeadLetters: 'asked to replay dead letters', discardDeadLetters: 'asked to discard dead letters',
  pauseSubscription: 'paused', resumeSubscription: 'resumed', cancelJob: 'cancelled job', pauseJob: 'paused job', resumeJob: 'resumed job',
  createNotificationRule: 'created notification rule', updateNotificationRule: 'updated notification rule', deleteNotificationRule: 'deleted notification rule', testNotificationRule: 'tested notification rule',
  createWebhookEndpoint: 'created endpoint', updateWebhookEndpoint: 'updated endpoint', deleteWebhookEndpoint: 'deleted endpoint', enableWebhookEndpoint: 'enabled endpoint',
  disableWebhookEndpoint: 'disabled endpoint', rotateWebhookSecret: 'rotated the secret of endpoint', pingWebhookEndpoint: 'pinged endpoint', redeliverToWebhookEndpoint: 'resent an event to endpoint',
  replayToWebhookEndpoint: 'asked to replay or resend events to endpoint', putWebhookEventType: 'described event type', deleteWebhookEventType: 'removed event type',
  moveScheduledEvent: 'rescheduled event', cancelScheduledEvent: 'cancelled scheduled event', eraseAggregate: 'erased',
  pauseRecurringEvent: 'paused recurring event', resumeRecurringEvent: 'resumed recurring event', runRecurringEvent: 'ran recurring event', removeRecurringEvent: 'removed recurring event',
  subscribeToTopic: 'subscribed', unsubscribeFromTopic: 'unsubscribed', rebuildSubscriber: 'rebuilt subscriber', setTopicRetention: 'set the retention of topic',
  removeSubscription: 'removed subscriber', renameSubscription: 'renamed', filterSubscription: 'chose the events of', moveSubscription: 'moved', setSubscription: 'changed',
  refillSubscription: 'refilled', dismissRefillOfSubscription: 'dismissed a refill of', giveUpConsumer: 'skipped the events of subscriber', adoptOutbox: 'adopted outbox', forgetOutbox: 'forgot outbox',
  keepPayloads: 'chose to keep payloads',
  restoreTopology: 'restored tokens, rules and endpoints', createToken: 'created token', revokeToken: 'revoked token',
  pushContracts: 'pushed the contracts of', removeContracts: 'removed the contracts of',
  createSession: 'logged in', deleteSession: 'logged out',
};

const targets: [RegExp, string][] = [
  [/(?<!Scheduled|Recurring)Event$|^cancelRun/, 'events'], [/Command$/, 'commands'], [/Saga|SagaStep$/, 'sagas'], [/Flow/, 'flows'], [/DeadLetter$/, 'dead-letters'], [/Subscription$/, 'subscriptions'], [/Job$/, 'jobs'],
  [/Webhook(?!EventType)/, 'webhooks'], [/Events$|Commands$|DeadLetters$/, 'jobs'], [/NotificationRule$/, 'notifications'], [/TopicRetention$/, 'topics'],
];

const cancelResults: Record<string, string> = {
  stopped: 'its cancelled handler stopped', failed: 'its cancelled handler failed', succeeded: 'its cancelled handler succeeded', running: 'its cancelled handler ran on', ended: 'its run had ended', unanswered: 'its process did not answer',
};

const infinitives: Record<string, string> = {
  replayed: 'replay', skipped: 'skip', marked: 'mark', wrote: 'write', started: 'start', discarded: 'discard', paused: 'pause', resumed: 'resume', cancelled: 'cancel',
  created: 'create', updated: 'update', deleted: 'delete', tested: 'test', enabled: 'enable', disabled: 'disable', rotated: 'rotate', pinged: 'ping', sent: 'send',
  subscribed: 'subscribe', unsubscribed: 'unsubscribe', rebuilt: 'rebuild', set: 'set', described: 'describe', removed: 'remove', rescheduled: 'reschedule', erased: 'erase', logged: 'log', edited: 'edit',
  retried: 'retry', undid: 'undo', resolved: 'resolve', ran: 'run', renamed: 'rename', moved: 'move', changed: 'change', refilled: 'refill', dismissed: 'dismiss',
  adopted: 'adopt', forgot: 'forget', restored: 'restore', revoked: 'revoke',
};

/** Only what happened is told in the past tense. */
function verbOf(e: Schemas['AuditEntry']): string {
  const verb = verbs[e.action] ?? e.action;
  if (e.dryRun) return verb.replace(/^asked to/, e.outcome === 'ok' ? 'previewed:' : 'tried to preview:');
  if (e.outcome !== 'ok' && e.action === 'replaceEvent') return 'tried to edit and replay event';
  if (e.outcome !== 'ok') return verb.replace(/^(asked to|\w+)/, (did) => (did === 'asked to' ? 'tried to' : `tried to ${infinitives[did] ?? did}`));
  // The name of a job begins with its count and noun.
  return e.targetName && /(Event|Command|DeadLetter)s$/.test(e.action) ? `${verb.replace(/ (events|commands|dead letters)\b/, '')}:` : verb;
}

function targetOf({ target = '', targetName }: Schemas['AuditEntry']): string {
  return targetName ?? (/^[0-9a-f-]{36}$/.test(target) ? `…${target.slice(-8)}` : displayName(target));
}

/** "on-call paused mail “until the relay is back”". */
export function sentenceOf(e: Schemas['AuditEntry']): ComponentChildren {
  const page = targets.find(([like]) => like.test(e.action))?.[1];
  // "marked event X as failed": the state follows the target.
  const state = / as \w+(?= (event|command)$)/.exec(verbOf(e))?.[0] ?? '';
  const verb = verbOf(e).replace(state, '');
  return (
    <>
      {e.actor || 'unknown'} {verb}{' '}
      {e.target && (page ? <a class="link" href={link(page, e.target)} title={e.target}>{targetOf(e)}</a> : targetOf(e))}{state}
      {e.movedFrom && e.movedTo && ` from ${full(e.movedFrom)} to ${full(e.movedTo)}`}
      {e.code === 'repeated' && <span class="who"> (repeated request, not applied again)</span>}
      {e.outcome === 'ok' && e.action.startsWith('cancelRun') && e.code !== 'repeated' && <span class="who"> ({cancelResults[e.code ?? ''] ?? e.code})</span>}
      {e.late && <span class="who"> (recorded after an outage)</span>}
      {e.reason && <span class="who"> <q>{e.reason}</q></span>}
      {e.count && <span class="who"> ({count(e.count, 'similar request')})</span>}
    </>
  );
}
