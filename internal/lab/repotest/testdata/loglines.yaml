# The explanations in docs/reference/logs.md. The messages and fields of that page come from the source: run make reference.
# A note applies to each of its lines, and a line's notes are joined in order. Links start at the repository's root.
# A line of level info is on the page only if it has a note.

# Connections
- lines:
    - "cannot connect to NATS, trying again: check the address and port"
  note: "Correct the URL, or start NATS. If your program has not called `mesh.New` yet, this line goes to stderr."
- lines:
    - "NATS does not accept so long a login, trying again"
  note: "[Raise `max_control_line`](docs/operating/servers.md#operator-mode) on the NATS server."
- lines:
    - "NATS does not accept the user or its password, trying again"
  note: "Correct the credentials."
- lines:
    - "NATS is away"
  note: "The connection to NATS is lost, and events wait in the outbox. If this lasts, see [NATS is down](docs/operating/runbook.md#nats-is-down)."
- lines:
    - "cannot resume on a new NATS connection, retrying"
  note: "Streams are missing, or JetStream does not answer. See [A lost NATS store](docs/operating/runbook.md#a-lost-nats-store)."
- lines:
    - "Postgres is away"
  note: "If this lasts, see [Postgres is down](docs/operating/runbook.md#postgres-is-down). Each `*sql.DB` logs its own warning."

# Relay
- lines:
    - "relay works"
  note: "Level info. This relay holds the lease, so it is the active relay of its outbox."
- lines:
    - "another relay works on this outbox, waiting to take over"
  note: "Level info. This relay stands by."
- lines:
    - "relay restarting"
    - "cannot renew the relay's lease, retrying"
    - "cannot create or check the streams yet, retrying"
    - "cannot check the command bucket for lost commands, retrying"
    - "cannot check for stranded events, retrying"
    - "cannot check for lost messages"
    - "cannot hand events over to their new owner, retrying"
    - "cannot finish interrupted operator decisions"
    - "cannot purge data past its retention, retrying"
    - "dead letters of settled events cannot be removed, trying again"
    - "the events stream cannot be trimmed"
  note: "Usually Postgres or NATS did not answer. The relay tries again."
- lines:
    - "relay restarting"
  note: "The relay also restarts after it has lost its lease."
- lines:
    - "cannot check the command bucket for lost commands, retrying"
  note: "Locked rows of `mesh.outbox` can cause this too."
- lines:
    - "the events stream cannot be trimmed"
  note: "The stream keeps growing meanwhile."
- lines:
    - "relay restarting: its NATS user lacks a permission"
  note: "Events wait until you update the [NATS users](docs/operating/security.md#nats-users)."
- lines:
    - "events cannot be sent to NATS, trying again"
  note: "The [stream is full](docs/operating/runbook.md#a-full-stream), or NATS is overloaded or unreachable. The events wait in Postgres."
- lines:
    - "event can never be sent, parked as failed"
  note: "The event is too large for NATS, or cannot be encoded. Raise `max_payload` and replay the event, or skip the event."
- lines:
    - "a subscription lags: further events of its consumers wait in the outbox until it has caught up"
  note: "The subscriber is more than `--max-lag` behind, or has used [its part of the stream](docs/operating/runbook.md#a-full-stream). `jetmesh doctor` says what can help."
- lines:
    - "too many failed events to purge dead letters and the inbox: replay or skip the events"
  note: "See [Failed events](docs/operating/runbook.md#failed-events)."
- lines:
    - "outbox rows are locked; their outcomes are stored later"
    - "outbox rows are locked; a relay takeover would take longer"
  note: "A transaction holds a lock on rows of `mesh.outbox`. End that transaction."
- lines:
    - "the events stream was recreated: sending unsettled events again"
    - "the command bucket was recreated or lost its latest writes: restoring unfinished commands"
  note: "The relay is repairing a loss, for example after [NATS lost its store](docs/operating/runbook.md#a-lost-nats-store)."
- lines:
    - "the command bucket was recreated or lost its latest writes: restoring unfinished commands"
  note: "The relay also does this after the outbox has moved to another database, after the database has lost transactions, and after the events stream was recreated."
- lines:
    - "messages are lost; their events are sent again"
  note: "The stream was over 80 % full, was purged, or lost its latest writes. Enlarge the stream, or find out who purged it."
- lines:
    - "the database lacks its latest transactions: this outbox's events are delivered again; for other outboxes', run `jetmesh recover`"
  note: "The database is a [promoted standby](docs/operating/runbook.md#postgres-fails-over) or a restored backup."
- lines:
    - "the database is now a copy: the relay waits for an adoption"
    - "the database is now a copy: the saga relay waits for an adoption"
  note: "The database's URL now leads to a copy of the original database. See [A blue/green upgrade](docs/operating/servers.md#a-bluegreen-upgrade)."
- lines:
    - "the handlers' database has lost the effects of events: run `jetmesh recover`"
    - "the subscription waits, because its database went back in time: run `jetmesh recover`"
  note: "See [A database was restored](docs/operating/runbook.md#a-database-was-restored)."
- lines:
    - "a restore of the handlers' database would go unnoticed: run `jetmesh migrate up` and `migrate grants` there"
  note: "The handlers work. But they cannot [write the mark](docs/reference/promises.md#restores) by which jetmesh notices a restore."
- lines:
    - "cannot send events again to a restored subscriber, retrying"
  note: "The subscriber gets no events from this outbox meanwhile. Fix the error, or run `jetmesh recover --accept`."
- lines:
    - "the inbox does not confirm events handled before Postgres started: they are delivered again"
  note: "Transactional handlers note each event in the inbox table, and these notes are missing. That usually follows a [restore](docs/operating/backups-and-server-moves.md#a-restored-base-backup). Otherwise the relay may lack the grant to read the table."
- lines:
    - "the outbox's sequence was reset: the relay advanced it past all rows"
    - "found stranded events behind the relay's position: sending them"
  note: "Somebody set the outbox's sequence back. See [The sequence was reset](docs/operating/runbook.md#the-sequence-was-reset)."
- lines:
    - "waiting for the lock of another migration"
  note: "The Postgres process in `holder` has the lock. If that process stays idle, the lock was left behind in a connection pooler: run the statement in `remedy`."
- lines:
    - "a migration waits for a table that is in use"
  note: "Do what the field `remedy` says."
- lines:
    - "cannot build the outbox's indexes through a pooler: set Config.MigrateURL to a direct connection"
  note: "Lists of events are slow until the indexes exist. See [PgBouncer](docs/operating/servers.md#pgbouncer)."
- lines:
    - "this database is a copy, its outbox takes a new source id; if the original is gone, run `jetmesh outbox adopt`"
  note: "`serve --adopt-copy` has found that its database is [a copy of another database](docs/operating/backups-and-server-moves.md#a-copy-in-place-of-the-original)."
- lines:
    - "the Postgres clock jumped: due times of retries and postponed events were adjusted"
  note: "Run NTP on the machine of Postgres."
- lines:
    - "failed events without a row cannot be sent again yet"
  note: "Read `error`. The relay tries again after 5 s."
- lines:
    - "a failed event has neither a row nor a message, and cannot be retried"
  note: "The event is [lost](docs/reference/promises.md#failing-handlers). Write the event again if you need it."
- lines:
    - "outcomes cannot be stored, their events stay unsettled"
  note: "Postgres refuses the results that handlers have reported. Please report this as a bug. The events are delivered again after `--claim-timeout`."
- lines:
    - "outcome cannot be stored, ignored"
  note: "A handler reported a result that the relay cannot store. Check which version of jetmesh the handler's service uses."
- lines:
    - "outcomes are unreadable, their events stay unsettled"
  note: "Another NATS client publishes to `mesh.outcomes`. Find that client."

# Handlers
- lines:
    - "handler failed, the event will be retried"
    - "handler keeps failing"
    - "handlers fail with too many different errors to log each"
  note: "Your handler has failed. Repeated failures are [summarised](docs/operating/observability.md#failing-handlers)."
- lines:
    - "handler failed, the event is exhausted"
  note: "Fix the cause, then [replay the event](docs/operating/runbook.md#failed-events)."
- lines:
    - "Fail came after the batch's handler had returned, and does not count: wait for your goroutines"
  note: "Your batch handler returned while one of its goroutines was still running."
- lines:
    - "a batch failed and was split to find the event at fault"
  note: "If no event then fails on its own, look for a deadlock, or lower `BatchSize`. See [Batches](docs/reference/batches.md#failures)."
- lines:
    - "handler ignores its context and was abandoned; its goroutine still runs"
    - "command handler ignores its context and was abandoned; its goroutine still runs"
  note: "This costs an attempt. Pass the handler's `ctx` to every call."
- lines:
    - "handlers cancelled at shutdown; their events will be redelivered"
    - "command handlers cancelled at shutdown; their commands are pending again"
  note: "Make the handlers faster, or raise `DrainTimeout`."
- lines:
    - "transactional handlers are waiting for a database connection: enlarge the pool, or find what holds its connections"
  note: "See [how many connections handlers need](docs/operating/sizing.md#postgres)."
- lines:
    - "transactional handlers cannot use their database; their events wait"
  note: "The database refuses the handlers' login or their writes. See [Postgres is down](docs/operating/runbook.md#postgres-is-down)."
- lines:
    - "an event has waited too long for its inbox note, trying again"
  note: "Another run of the same event has hung, or its machine has died. Postgres ends that run's transaction 10 s after its `Timeout`."
- lines:
    - "transactional handlers are waiting for a database connection: enlarge the pool, or find what holds its connections"
    - "transactional handlers cannot use their database; their events wait"
    - "an event has waited too long for its inbox note, trying again"
  note: "Waiting costs no attempt."
- lines:
    - "no process of the subscription handles this event type: its events fail unless a handler starts in time"
  note: "The event's writer was deployed before the handler, or `type` is misspelt. After the time in `await_handler`, the events fail with the code `no_handler`."
- lines:
    - "the checkpoint covers only these consumers: the subscription starts at the oldest event"
  note: "The code added consumers to a subscription while the subscription's JetStream consumer was missing. Run `jetmesh subs filter` before the next such change."
- lines:
    - "the NATS user lacks a permission"
  note: "Update the [NATS users](docs/operating/security.md#nats-users). The process tries again."
- lines:
    - "NATS request failed, retrying"
    - "dead letter not stored, trying again later"
    - "consuming stopped, starting again"
    - "cannot read the event types that other processes handle"
    - "view of failure records is stale, trying again"
    - "cannot watch the bucket, retrying"
    - "cannot check the subscription's limit: handlers wait until the check succeeds"
    - "cannot check whether the subscription is paused: handlers wait until the check succeeds"
    - "the executor of commands cannot start yet, trying again"
    - "cannot pull command hints, retrying"
    - "cannot send hints for waiting commands"
    - "NATS did not confirm the claim on a command, retrying"
    - "the lease of a command cannot be extended, trying again"
    - "cannot release the command; it runs again when its lease expires"
    - "cannot watch commands, retrying"
    - "view of commands is stale, trying again"
    - "cannot report finished commands to their outboxes, retrying"
  note: "NATS is unreachable, or denies a request."
- lines:
    - "NATS request failed, retrying"
    - "cannot report finished commands to their outboxes, retrying"
  note: "Or the stream `MESH_OUTCOMES` [is full](docs/operating/runbook.md#a-full-stream)."
- lines:
    - "dead letter not stored, trying again later"
  note: "Or the stream `MESH_DEAD` is full."
- lines:
    - "cannot check the subscription's limit: handlers wait until the check succeeds"
  note: "Or the bucket `mesh-floors` is full."
- lines:
    - "NATS did not confirm the claim on a command, retrying"
  note: "This costs no attempt."
- lines:
    - "stopped retrying at shutdown; the events will be redelivered"
    - "last acks may not have reached the server; their events are delivered again"
  note: "NATS was unreachable while the process shut down, so some events run again."
- lines:
    - "NATS has no consumer left to watch operators' decisions, so each event costs one more request: raise max_consumers"
  note: "The NATS account has reached its limit of JetStream consumers."
- lines:
    - "a database has events or schedules, but has never had a relay"
  note: "[Run a relay](docs/guide/running.md#what-else-must-run) for that database."
- lines:
    - "no room for new failure records: replay or skip failed events, forget removed subscriptions, or enlarge the stream"
  note: "The stream `KV_mesh-failures` is [90 % full](docs/operating/runbook.md#a-full-stream)."
- lines:
    - "recreating the durable"
  note: "jetmesh creates the subscriber's JetStream consumer again. Check whether somebody restored NATS from a backup."
- lines:
    - "message is not a jetmesh event, stored as a dead letter"
    - "message without JetStream metadata"
  note: "Another NATS client publishes to jetmesh's subjects. Find that client."
- lines:
    - "message is not a jetmesh event, stored as a dead letter"
  note: "Then discard the dead letter."
- lines:
    - "outcomes cannot be encoded; their events will be delivered again"
  note: "Please report this as a bug."
- lines:
    - "cannot read dead letters for metrics: check the NATS user's permissions"
  note: "This is harmless for the NATS user `handler`. The metrics still count the dead letters."

# Changes to subscribers
- lines:
    - "the subscription waits, because it is bound to another database"
  note: "Another database runs this subscriber's name, so this process takes none of its events. The field `remedy` has the command that moves the subscriber."
- lines:
    - "one subscription runs on several databases, and each gets only some of its events"
  note: "The databases ran the name before it was bound. The field `remedy` has the command that chooses one."
- lines:
    - "the subscription waits for an operator's command: if that was interrupted, run it again"
  note: "The field `command` has the command line, without its flags for the database."
- lines:
    - "the subscription's consumers were moved to another one: remove it from this service"
  note: "An operator has run `jetmesh subs move`, so these handlers get no more events."
- lines:
    - "these consumers were moved to another subscription, so their handlers here get no events"
  note: "Remove the handlers, or move the consumers back."
- lines:
    - "the durable's settings differ from the code, and the process follows the durable: change the code, or run the command"
  note: "See [AckWait and order](docs/operating/changing-services.md#ackwait-and-order)."
- lines:
    - "withholding a new type's history, which would follow newer events: run `jetmesh doctor`"
  note: "See [Add a topic later](docs/guide/ordering.md#add-a-topic-later)."
- lines:
    - "the subscription cannot start again after a change, retrying"
  note: "The subscriber's settings in the code differ from the settings that NATS stores."

# Taps
- lines:
    - "taps and webhook endpoints get no new events, retrying"
  note: "Postgres or NATS is unreachable, a table is locked, or the relay's user lacks a grant that `jetmesh doctor` names. The events wait in the outbox."
- lines:
    - "taps changed"
  note: "Level info. The relay has noticed a new or removed tap, or a new event type of a tap. Webhook endpoints get written events through such a tap."

# Topics
- lines:
    - "work on topics failed, retrying"
  note: "Postgres or NATS is unreachable, a table is locked, or an open transaction has written the idempotency key of a subscriber's copy."
- lines:
    - "published events wait: the relay's user lacks a permission"
  note: "Run the `grant` that `jetmesh doctor` prints."
- lines:
    - "work on topics failed, retrying"
    - "published events wait: the relay's user lacks a permission"
  note: "The relay stays ready, and still sends written events."
- lines:
    - "published events are delivered under digest keys: other events have their keys"
  note: "Nothing is lost. Give each action its own idempotency key."
- lines:
    - "a subscriber's registration is corrupt: ignoring it, and not purging the log"
  note: "Run the command that the field `error` names."
- lines:
    - "NATS had lost subscribers: restored them from the database"
  note: "No action is needed."
- lines:
    - "subscribers changed"
  note: "Level info. The relay has noticed a change of the subscribers of topics."
- lines:
    - "skipped the copies of an earlier run"
  note: "Level info. The subscriber in `consumer` is being rebuilt."
- lines:
    - "an operator has unsubscribed the consumer, so it gets no published events of this type: remove the handler, or run the command"
  note: "To subscribe again, run the command line in `command` with the [start](docs/reference/topics.md#subscribe) that you want."
- lines:
    - "cannot look after the read model, retrying"
  note: "`OnReset` failed, or the table `read_model` or NATS is unreachable. The subscriber's events wait until the first success."
- lines:
    - "the read model cannot be reset: give OnReset the client of its handlers"
  note: "Pass `OnReset` the same outbox client that the subscriber's handlers use."
- lines:
    - "the subscriber starts before the oldest kept event, and does not get the purged ones"
  note: "Load the data up to `purged_until` in another way. To keep published events longer in future, run `jetmesh topics retain`."

# Scheduled events
- lines:
    - "scheduled events cannot be moved to the outbox, trying again"
    - "recurring events cannot be made, trying again"
    - "cannot declare recurring events, retrying"
  note: "Postgres is unreachable, or a [grant](docs/operating/security.md#grants-in-postgres) is missing."
- lines:
    - "scheduled events cannot be moved to the outbox, trying again"
  note: "Or the outbox table is locked."
- lines:
    - "cannot declare recurring events, retrying"
  note: "The existing schedules go on."
- lines:
    - "scheduled events are blocked: other events have their keys"
  note: "Cancel the event in `event_id`, and write it again with its own idempotency key."
- lines:
    - "a recurring event is wrong, and makes no events"
  note: "The relay cannot parse the schedule's expression or time zone. [Declare the schedule again](docs/reference/recurring.md#what-can-go-wrong)."
- lines:
    - "the Postgres clock was ahead: recurring events go on from now"
  note: "Run NTP. [Some events came early](docs/reference/recurring.md#a-wrong-clock)."
- lines:
    - "a recurring event has missed some of its times"
  note: "The option [`Missed`](docs/reference/recurring.md#after-an-outage) decides what happens to such times."

# Compensation commands
- lines:
    - "handler failed, the command will be retried"
  note: "The handler of your compensation command has failed."
- lines:
    - "handler failed, the command is exhausted"
  note: "Fix the cause, then [replay the command](docs/operating/runbook.md#exhausted-commands)."
- lines:
    - "the command's lease expired before its executor finished"
  note: "The process in `locked_by` died, which costs an attempt. The fifth time in a row, the command gets the code `crash_loop`. Check whether the handler crashes its process."
- lines:
    - "this executor has no handler for a command type: its commands fail unless another executor takes them in time"
  note: "Finish the deploy within the time in `await_handler`."
- lines:
    - "command handler finished after losing its claim; its result is dropped"
  note: "An operator marked the command meanwhile, or the process ran for longer than its lease on the command."
- lines:
    - "the NATS user may not ack command hints"
  note: "Update the [NATS users](docs/operating/security.md#nats-users)."
- lines:
    - "a command cannot be claimed, trying again later"
    - "cannot store the command's result, retrying"
    - "cannot store the command's result; the command runs again when its lease expires"
    - "cannot trim succeeded commands, retrying"
  note: "NATS is unreachable, or the bucket of compensation commands is full and must be [enlarged](docs/operating/servers.md#replicas-and-sizes)."

# Sagas and flows
- lines:
    - "a compensation failed"
  note: "The undo of a saga's step has failed. Check the system that `step` calls."
- lines:
    - "a saga is dead: its compensation failed too often"
  note: "The step's effect remains. See [Dead sagas](docs/operating/runbook.md#dead-sagas)."
- lines:
    - "a saga action ignores its context; the call was given up"
  note: "The call may still be running. Pass the action's `ctx` to every call."
- lines:
    - "a call returned after it was given up, and could not be compensated"
  note: "If the called system has no barrier, it may have applied the call. Look up the key `saga_id/step` in that system, and undo the call by hand."
- lines:
    - "a saga action panicked"
  note: "If `Forward` panicked, the saga is undone first, and the panic then reaches your caller."
- lines:
    - "it is not known whether a saga committed; the relay finishes it"
    - "cannot record the end of a saga's rollback; the relay finishes the saga"
    - "the saga relay failed, retrying"
    - "old sagas could not be purged"
  note: "Postgres is unreachable, or the schema is not migrated."
- lines:
    - "a saga was lost during its rollback and has begun again, so one of its calls may be undone"
  note: "Check the saga's keys in the called systems. See [Lost sagas](docs/operating/runbook.md#lost-sagas)."
- lines:
    - "the database had lost a saga's steps; they are recorded again"
  note: "A failover or a restore has lost commits. The saga is undone, or is dead if it may have committed. See [Postgres fails over](docs/operating/runbook.md#postgres-fails-over)."
- lines:
    - "a flow has stalled"
  note: "The flow tries again, by default for 23 hours, and is then dead. See [Stuck flows](docs/operating/runbook.md#stuck-flows)."
- lines:
    - "a flow waits for newer code"
  note: "The flow's data has a higher [version](docs/reference/flows.md#versions-of-the-data) than this process knows. That is normal during a deploy."

# Webhooks
- lines:
    - "webhook endpoint fails every request"
  note: "See [Failing webhooks](docs/operating/runbook.md#failing-webhooks)."
- lines:
    - "webhook endpoint is disabled, its events wait"
  note: "The receiver answered 410, or has [failed for a long time](docs/operating/runbook.md#failing-webhooks)."
- lines:
    - "a webhook is exhausted and was stored as a dead letter"
  note: "When the endpoint works again, run `jetmesh webhooks replay-exhausted`. At most 20 of these lines are logged in a minute."
- lines:
    - "the queue of a webhook endpoint is full: further events are refilled from the outbox later"
  note: "Fix or remove the endpoint before `--retention` has passed."
- lines:
    - "events that waited for a webhook endpoint were purged and are not sent"
  note: "Tell the partner, and raise the retention."
- lines:
    - "a refill may lack events of a webhook endpoint, because the outbox has purged them"
  note: "See [Refills](docs/operating/webhooks.md#refills)."
- lines:
    - "the events of tenants' webhook endpoints wait until an admin server has stored their types: start one"
  note: "Start `jetmesh serve` with the role `admin` once. It lets each such endpoint keep the [types](docs/operating/webhooks.md#tenants) that it has received."
- lines:
    - "a webhook endpoint has invalid settings, its events wait"
  note: "The field `error` names the setting. Correct it with `jetmesh webhooks update`."
- lines:
    - "cannot read webhook endpoints; known endpoints keep running"
    - "cannot store the state of a webhook endpoint; retrying at the next attempt"
    - "webhook endpoint failed to run, restarting it"
    - "webhook queues cannot be read or written, trying again"
    - "events cannot be copied to webhook queues, trying again"
  note: "The process tries again. If the warning lasts, read `error`."
- lines:
    - "cannot read webhook endpoints; known endpoints keep running"
  note: "Check that `--webhook-nats-url` has the NATS user `webhook`."

# Admin server
- lines:
    - "an operation panicked"
  note: "Please report this as a bug, with the field `stack`."
- lines:
    - "a request failed"
  note: "Read `error` for the cause."
- lines:
    - "an export was interrupted"
  note: "The file that the caller has downloaded is incomplete."
- lines:
    - "job cancelled: the token that started it was revoked"
  note: "Start the bulk job again with a valid token if you still need it."
- lines:
    - "job was taken over by another process"
  note: "Level info. Another admin server continues the bulk job."
- lines:
    - "job refused every record"
  note: "`jetmesh jobs show ID` lists the reasons. Check that the ids belong to this outbox."
- lines:
    - "job refused a target that keeps failing"
  note: "The bulk job goes on without the record in `target`."
- lines:
    - "the admin handler refuses all requests: unset Config.Anonymous"
  note: "`Admin.Handler` needs tokens or [your own login](docs/operating/own-server.md#your-own-login)."
- lines:
    - "job cannot continue; retrying"
    - "the outcome of an action is missing in the audit log"
    - "a login or logout waits for the audit log"
    - "a logout waits for NATS; other servers still accept its session"
    - "cannot store the response for an Idempotency-Key"
    - "cannot watch tokens; retrying, and known tokens stay valid"
    - "cannot check the mesh for problems; alerts may be late"
    - "a part of the notifier failed; restarting it"
    - "cannot record that a notification was sent; it may be sent again"
    - "cannot send notifications of dead sagas; retrying"
    - "cannot record the console's charts; retrying"
    - "cannot copy tokens, rules and webhook endpoints to Postgres; retrying"
    - "cannot copy the audit log to Postgres; retrying"
    - "cannot copy commands to Postgres; retrying"
  note: "NATS or Postgres is unreachable, or denies a request."
- lines:
    - "the outcome of an action is missing in the audit log"
  note: "The action ran, but the audit log has only its start."
- lines:
    - "cannot store the response for an Idempotency-Key"
  note: "Or the bucket `mesh-admin` is full. If the client repeats the request, the server tries the action again."
- lines:
    - "a part of the notifier failed; restarting it"
  note: "If a stream is missing, run `jetmesh topology apply`."
- lines:
    - "cannot send notifications of dead sagas; retrying"
  note: "The notifications of the last day are sent afterwards."
- lines:
    - "cannot record the console's charts; retrying"
    - "cannot copy tokens, rules and webhook endpoints to Postgres; retrying"
    - "cannot copy the audit log to Postgres; retrying"
    - "cannot copy commands to Postgres; retrying"
  note: "Check the [grants](docs/operating/security.md#grants-in-postgres)."
- lines:
    - "cannot copy tokens, rules and webhook endpoints to Postgres; retrying"
    - "cannot copy the audit log to Postgres; retrying"
    - "cannot copy commands to Postgres; retrying"
  note: "Also check that the schema is migrated."
- lines:
    - "this admin server reaches only its own outbox"
  note: "Level info. Allow the server's NATS user the subjects `mesh.admin.>`, as `remedy` says."
- lines:
    - "this outbox has taken over from one that was dropped"
  note: "`source` is the dropped outbox's id. See [A database that is created again](docs/operating/outboxes.md#a-database-that-is-created-again)."
- lines:
    - "another outbox has this outbox's name"
  note: "Give one of the two outboxes another [`--outbox-name`](docs/operating/outboxes.md#names)."
- lines:
    - "ignored a request that no admin server has sealed, or that was repeated"
  note: "This is normal just after the key was replaced. If the warning repeats, look for a NATS client or push consumer that sends to `subject`."
- lines:
    - "a notification was not sent, and is retried"
    - "a notification was not sent, and is given up"
  note: "Check the receiver with `jetmesh rules test`."
- lines:
    - "a notification waits for an admin server that can send it"
  note: "Start an admin server with the [mail settings](docs/operating/notifications.md#mail)."
- lines:
    - "dropping notifications: too many are waiting or were sent recently"
  note: "Fix the failures, or narrow the rule. See [the limits of notifications](docs/reference/promises.md#notifications)."
- lines:
    - "the login provider is unavailable; sessions and tokens still work"
  note: "Check `--admin-oidc-issuer`."
- lines:
    - "a login at the provider failed"
  note: "Check the client's id, secret and scopes, and the clocks. If the admin server has no backup key, logins work only after NATS has answered once since the server's start."
- lines:
    - "login refused: none of the person's groups has a permission"
  note: "Add one of the person's `groups` to `--admin-groups`. If that field is empty, check `--admin-oidc-groups-claim` and the scopes."
- lines:
    - "NATS has lost tokens, rules or webhook endpoints: run jetmesh topology restore"
    - "NATS has lost waiting webhooks: they are sent again from the outbox"
    - "restored the webhook endpoints that NATS had lost"
    - "NATS has lost the pauses of subscribers: run jetmesh recover"
  note: "See [A lost NATS store](docs/operating/runbook.md#a-lost-nats-store)."
- lines:
    - "repeated a change of a token, rule or webhook endpoint that NATS lacked"
  note: "NATS was [restored from a backup](docs/operating/backups-and-server-moves.md#backup-and-restore), or was down while somebody revoked a token."
- lines:
    - "replaced secrets in Postgres that were encrypted with another backup key: give all admin servers the same key"
  note: "This is expected if you have just replaced the backup key."
- lines:
    - "token is revoked only in this database until NATS is back"
  note: "Repeat `jetmesh token revoke` for each other database that has an admin server."
- lines:
    - "token is revoked only in NATS until an admin server copies it to Postgres"
  note: "If no admin server is running, repeat the command."
- lines:
    - "token changes are only in NATS until an admin server copies them to Postgres"
  note: "See [The copy in Postgres](docs/reference/admin-api.md#the-copy-in-postgres)."

# Embedded NATS
- lines:
    - "waiting until the active instance has stopped"
  note: "Level info. This is normal during a deploy."
- lines:
    - "the embedded NATS waits until Postgres answers"
  note: "See [Postgres is down](docs/operating/runbook.md#postgres-is-down)."
- lines:
    - "cannot renew the lease of the embedded NATS; stopping it, so that no two run"
  note: "Postgres did not answer for 10 s, or the process was paused."
- lines:
    - "this folder lacks the latest NATS store; starting without its failure records, dead letters and pauses"
  note: "Give all instances the same persistent folder. Pauses come back from their copy in Postgres."
- lines:
    - "the NATS store in this folder is not the store of this database; starting with an empty one"
  note: "Give each database its own folder."
- lines:
    - "cannot start the handlers; NATS stays up for the command line"
  note: "Load the folder's file `env` into your shell, and do what the error says."
- lines:
    - "another program on this schema keeps this instance from working"
    - "a client's schema differs from Config.Schema"
  note: "The field `error` says what is wrong."

# The jetmesh command
- lines:
    - "NATS does not answer yet, waiting"
    - "Postgres does not answer yet, waiting"
  note: "Start the server, or correct its URL."
- lines:
    - "tracing is off"
  note: "Correct the variable that `error` names."
- lines:
    - "tracing failed, spans may be missing"
  note: "Check the collector's endpoint and protocol."
- lines:
    - "NATS"
  note: "The NATS client reports an error, such as a slow consumer."
- lines:
    - "the server for metrics and probes has stopped"
  note: "Restart the process."
- lines:
    - "the last port of Postgres is taken by another program, choosing a new one"
  note: "Paste the new `export` lines that `jetmesh dev` prints."
- lines:
    - "an order was not placed"
  note: "The example service of `jetmesh dev` logs this line."
- lines:
    - "a database has lost its outbox, so its relays wait; a restart of dev migrates it"
  note: "The database or its schema was dropped while `jetmesh dev` ran. Run the command that the error names, with that database's URL."
