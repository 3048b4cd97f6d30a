# Alert rules for jetmesh. critical: page someone; warning: open a ticket.
#
# Scrape every program of the mesh (docs/operating/observability.md#alerts), and give the relays of one outbox one job. The links to the
# runbook lead into this repository: put the address of your console before docs/, which serves the same pages.
groups:
  - name: jetmesh
    rules:
      # Three cases: a relay was active in the last day and none is now; none ever was; no relay was scraped for a day.
      - alert: JetmeshRelayNotWorking
        expr: |
          max by (cluster, namespace, job, schema) (max_over_time(jetmesh_outbox_lease_held[1d])) == 1
            unless max by (cluster, namespace, job, schema) (jetmesh_outbox_lease_held) == 1
          or max by (cluster, namespace, job, schema) (jetmesh_outbox_lease_held) == 0
          or absent(max_over_time(jetmesh_outbox_lease_held[1d]))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'No active relay for outbox {{ $labels.job }}/{{ $labels.schema }}: committed events wait in Postgres. Start `jetmesh serve`, or check its log.'
          runbook_url: docs/operating/runbook.md#no-active-relay

      - alert: JetmeshEventsNotPublished
        expr: max by (cluster, namespace, job, schema) (jetmesh_outbox_oldest_waiting_age_seconds{waits_for="relay"}) > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'An event of {{ $labels.job }}/{{ $labels.schema }} has waited for {{ $value | humanizeDuration }} to be sent to NATS. Run `jetmesh doctor` to check for a full stream or a missing permission.'
          runbook_url: docs/operating/runbook.md#stuck-events

      - alert: JetmeshEventsWithoutOwner
        expr: max by (cluster, namespace, job, schema) (jetmesh_outbox_oldest_waiting_age_seconds{waits_for="owner"}) > 900
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'An event of {{ $labels.job }}/{{ $labels.schema }} has waited for {{ $value | humanizeDuration }} for a service that handles its consumer, or for its turn behind a backlog. `jetmesh doctor` names the consumer: start or scale its service.'
          runbook_url: docs/operating/runbook.md#stuck-events

      - alert: JetmeshEventsNotHandled
        expr: max by (cluster, namespace, job, schema) (jetmesh_outbox_oldest_waiting_age_seconds{waits_for="outcome"}) > 1800
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'An event of {{ $labels.job }}/{{ $labels.schema }} has been in flight for {{ $value | humanizeDuration }}. Find its subscription with `jetmesh subs ls`.'
          runbook_url: docs/operating/runbook.md#stuck-events

      # This covers the routers of webhook endpoints. A disabled endpoint that is an owner is idle on purpose, and has a separate alert.
      - alert: JetmeshSubscriptionNotServed
        expr: |
          max by (cluster, namespace, subscription, kind) (jetmesh_durable_idle_seconds) > 900
            and max by (cluster, namespace, subscription, kind) (jetmesh_durable_pending_messages + jetmesh_durable_ack_pending_messages) > 0
            unless on (cluster, namespace, subscription) jetmesh_webhook_endpoint_disabled{subscription=~"hook_.+"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Events are pending in subscription {{ $labels.subscription }}, and no process has taken any for {{ $value | humanizeDuration }}. Start its service.'
          runbook_url: docs/operating/runbook.md#subscription-lag

      - alert: JetmeshSubscriptionLags
        expr: |
          max by (cluster, namespace, subscription, kind) (jetmesh_durable_pending_messages + jetmesh_durable_ack_pending_messages) > 10000
            unless on (cluster, namespace, subscription) jetmesh_webhook_endpoint_disabled{subscription=~"hook_.+"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Subscription {{ $labels.subscription }} lags by {{ $value | humanize }} events. `jetmesh doctor` says what can help.'
          runbook_url: docs/operating/runbook.md#subscription-lag

      # Standbys export this age too, so it also fires while the active relay is stuck and exports nothing.
      - alert: JetmeshPublishedEventsWait
        expr: max by (cluster, namespace, job, schema) (jetmesh_topic_unnumbered_age_seconds) > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'A published event of {{ $labels.job }}/{{ $labels.schema }} has waited for {{ $value | humanizeDuration }} for the relay. Run `jetmesh doctor` to check for a failing relay or a missing grant.'
          runbook_url: docs/operating/runbook.md#published-events-wait

      - alert: JetmeshSubscriberStopped
        expr: max by (cluster, namespace, job, schema, consumer, reason) (jetmesh_topic_stopped{reason=~"exhausted|failing"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Subscriber {{ $labels.consumer }} gets no more published events from {{ $labels.job }}/{{ $labels.schema }} ({{ $labels.reason }}). `jetmesh doctor` names the remedy.'
          runbook_url: docs/operating/runbook.md#a-subscriber-is-stuck

      # A subscriber that reads history lags by old events too, but its lag shrinks.
      - alert: JetmeshSubscriberLags
        expr: |
          max by (cluster, namespace, job, schema, consumer) (jetmesh_topic_lag_seconds) > 3600
            and max by (cluster, namespace, job, schema, consumer) (jetmesh_topic_lag_events)
              >= max by (cluster, namespace, job, schema, consumer) (jetmesh_topic_lag_events offset 15m)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Subscriber {{ $labels.consumer }} is {{ $value | humanizeDuration }} behind the log of {{ $labels.job }}/{{ $labels.schema }}, and is not catching up. Start or scale its service, or unsubscribe it.'
          runbook_url: docs/operating/runbook.md#a-subscriber-is-stuck

      # Streams that drop their oldest messages may be full.
      - alert: JetmeshStreamFull
        expr: max by (cluster, namespace, stream) (jetmesh_stream_fill_ratio{discard="new"}) > 0.9
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Stream {{ $labels.stream }} is {{ $value | humanizePercentage }} full. When it is full it refuses messages: let its readers catch up, or enlarge it.'
          runbook_url: docs/operating/runbook.md#a-full-stream

      # By the growth of the last six hours. Below 60 % it may be a bucket that makes room by itself at half its size.
      # The events stream does so at 80 %.
      - alert: JetmeshStreamFillsUp
        expr: |
          min by (cluster, namespace, stream) (
            (1 - (jetmesh_stream_fill_ratio{discard="new"} > 0.6 unless jetmesh_stream_fill_ratio{stream=~".+_EVENTS"} < 0.82))
              / (deriv(jetmesh_stream_fill_ratio{discard="new"}[6h]) > 0)
          ) < 3 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Stream {{ $labels.stream }} will be full in {{ $value | humanizeDuration }} at its current growth. `jetmesh doctor` shows how to free space.'
          runbook_url: docs/operating/runbook.md#a-full-stream

      - alert: JetmeshEventsExhausted
        expr: max by (cluster, namespace, job, schema) (jetmesh_outbox_exhausted_events) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Exhausted events in {{ $labels.job }}/{{ $labels.schema }}: {{ $value }}. Fix the cause, then replay or skip them: `jetmesh events summary`.'
          runbook_url: docs/operating/runbook.md#failed-events

      # With RetryFor, this alert takes the place of the one above. The window outlasts the default Backoff.Cap.
      - alert: JetmeshEventsKeepFailing
        expr: sum by (cluster, namespace, subscription) (increase(jetmesh_overtime_failures_total[12m])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Events of {{ $labels.subscription }} keep failing, and are retried until its RetryFor ends. Fix the cause that `jetmesh overview` shows.'
          runbook_url: docs/operating/runbook.md#failed-events

      # Dead letters of subscribers, taps included, are counted above as exhausted events. Those of queues have no rows.
      - alert: JetmeshDeadLetters
        expr: max by (cluster, namespace, subscription) (jetmesh_durable_dead_letters{kind="queue"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Dead letters of webhook endpoints: {{ $value }}. Fix the cause, then replay or discard them: `jetmesh dead ls`.'
          runbook_url: docs/operating/runbook.md#failed-events

      - alert: JetmeshCommandsExhausted
        expr: max by (cluster, namespace) (jetmesh_exhausted_commands) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Exhausted compensation commands: {{ $value }}. Fix the cause, then replay or skip them: `jetmesh commands summary`.'
          runbook_url: docs/operating/runbook.md#exhausted-commands

      - alert: JetmeshCommandsKeepFailing
        expr: max by (cluster, namespace) (jetmesh_failing_commands) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Compensation commands that keep failing: {{ $value }}. They are retried until RetryFor ends. Fix the cause that `jetmesh commands ls --status failing` shows.'
          runbook_url: docs/operating/runbook.md#failing-commands

      - alert: JetmeshSagasKeepFailing
        expr: max by (cluster, namespace, job) (jetmesh_saga_failing) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Sagas of {{ $labels.job }} whose undo keeps failing: {{ $value }}. They are retried until RetryFor ends. Find them with `jetmesh sagas ls --outcome aborting`.'
          runbook_url: docs/operating/runbook.md#dead-sagas

      - alert: JetmeshSagasDead
        expr: max by (cluster, namespace, job) (jetmesh_saga_open{outcome="dead"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Sagas of {{ $labels.job }} that could not be undone: {{ $value }}. See why with `jetmesh sagas ls --outcome dead`, then replay them or undo them by hand.'
          runbook_url: docs/operating/runbook.md#dead-sagas

      - alert: JetmeshSagasOverdue
        expr: max by (cluster, namespace, job) (jetmesh_saga_overdue_seconds) > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'A saga of {{ $labels.job }} has waited for {{ $value | humanizeDuration }} to be undone. Run the saga.Relay of the service that has its actions.'
          runbook_url: docs/operating/runbook.md#dead-sagas

      - alert: JetmeshFlowsDead
        expr: max by (cluster, namespace, flow) (jetmesh_flows_open{state="dead"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Dead flows of {{ $labels.flow }}: {{ $value }}. See why with `jetmesh sagas flows --state dead`, then retry or resolve them.'
          runbook_url: docs/operating/runbook.md#stuck-flows

      - alert: JetmeshFlowsStuck
        expr: max by (cluster, namespace, flow, reason) (jetmesh_flows_stuck) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Flows of {{ $labels.flow }} that are {{ $labels.reason }}: {{ $value }}. `jetmesh doctor` says why.'
          runbook_url: docs/operating/runbook.md#stuck-flows

      - alert: JetmeshWebhookEndpointDisabled
        expr: max by (cluster, namespace, subscription, endpoint) (jetmesh_webhook_endpoint_disabled) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Endpoint {{ $labels.endpoint }} of {{ $labels.subscription }} is disabled and its events are waiting. `jetmesh webhooks ls` lists it by name; enable it when its receiver works.'
          runbook_url: docs/operating/runbook.md#failing-webhooks

      - alert: JetmeshWebhookQueueLate
        expr: |
          max by (cluster, namespace, subscription) (jetmesh_webhook_queue_oldest_age_seconds) > 1800
          unless on (cluster, namespace, subscription) jetmesh_webhook_endpoint_disabled == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'An event has waited {{ $value | humanizeDuration }} in the webhook queue {{ $labels.subscription }}. Run `jetmesh doctor`, which names the endpoint.'
          runbook_url: docs/operating/runbook.md#failing-webhooks

      # Any other state of a subscription that needs a person. It is silent while another alert has the likely reason.
      - alert: JetmeshSubscriptionNeedsAttention
        expr: |
          max by (cluster, namespace, subscription) (jetmesh_subscription_condition{level="attention", state!="failing"})
          unless on (cluster, namespace, subscription) (
            jetmesh_subscription_condition{level="attention", state=~"no-process|process-failing|disabled|stopped|rebuilding"}
            or increase(jetmesh_overtime_failures_total[12m]) > 0
            or jetmesh_durable_pending_messages + jetmesh_durable_ack_pending_messages > 10000
            or jetmesh_webhook_queue_oldest_age_seconds > 1800
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Subscription {{ $labels.subscription }} needs attention. `jetmesh subs show {{ $labels.subscription }}` says why, and what to do.'
          runbook_url: docs/operating/runbook.md#other-problems

      # Any other problem of the overview, so also those of later releases. The first list has the conditions of other alerts;
      # the others have those that another alert often explains. Without the label job, a problem that the admin servers of
      # all outboxes report is one alert.
      - alert: JetmeshNeedsAttention
        expr: |
          max by (cluster, namespace, condition) (
            jetmesh_outbox_condition{level="attention",
              condition!~"(events|subscription|flow)_.+|aggregate_held|consumer_waiting|commands_(exhausted|failing)|sagas_dead|queue_late",
              condition!~"endpoint_(disabled|failing|missed)|relay_(missing|behind)|topic_(no_relay|no_grant|relay_failing|exhausted|copy_failing)"}
            unless (
              jetmesh_outbox_condition{condition=~"postgres_away|relay_failing|scheduled_not_moved|recurring_late"} and on (cluster, namespace) (
                jetmesh_outbox_condition{condition="relay_missing"} or max by (cluster, namespace, job, schema) (jetmesh_outbox_lease_held) == 0
              )
              or jetmesh_outbox_condition{condition="check_sagas"} and on (cluster, namespace) (jetmesh_saga_failing > 0 or jetmesh_saga_overdue_seconds > 300)
              or jetmesh_outbox_condition{condition="check_streams_state"} and on (cluster, namespace) jetmesh_stream_fill_ratio{discard="new"} > 0.9
            )
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The mesh needs attention: {{ $labels.condition }}. `jetmesh overview` says where, and what to do.'
          runbook_url: docs/operating/runbook.md#other-problems

      - alert: JetmeshOldTransaction
        expr: max by (cluster, namespace, job, schema) (jetmesh_outbox_oldest_transaction_age_seconds) > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'A transaction in the database of {{ $labels.job }}/{{ $labels.schema }} has been open for {{ $value | humanizeDuration }}: dead rows stay and the outbox slows down. `jetmesh doctor` names its process; end it.'
          runbook_url: docs/operating/runbook.md#an-old-transaction

      - alert: JetmeshNotificationsNotSent
        expr: sum by (cluster, namespace, sink) (increase(jetmesh_notifications_total{outcome=~"overdue|failed|dropped"}[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Notifications to {{ $labels.sink }} receivers are overdue or could not be sent, so failures may go unnoticed. Find the receiver with `jetmesh rules test`.'
          runbook_url: docs/operating/runbook.md#missing-notifications

      - alert: JetmeshAuditIncomplete
        expr: sum by (cluster, namespace, job) (increase(jetmesh_admin_audit_failures_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Audit log entries could not be written. Check that NATS is up and the stream MESH_AUDIT exists.'
          runbook_url: docs/operating/runbook.md#missing-audit-entries
