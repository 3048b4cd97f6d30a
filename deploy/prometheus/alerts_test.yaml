# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  # An hour at the thresholds, an hour beyond them, then all is well.
  - interval: 1m
    input_series:
      - {series: 'jetmesh_outbox_lease_held{job="orders", schema="mesh", instance="a"}', values: '1x59 0x59 0x120'}
      - {series: 'jetmesh_outbox_lease_held{job="orders", schema="mesh", instance="b"}', values: '0x59 0x59 1x120'}
      - {series: 'jetmesh_outbox_lease_held{job="mails", schema="mesh", instance="c"}', values: '1x240'}
      - {series: 'jetmesh_outbox_oldest_waiting_age_seconds{job="orders", schema="mesh", waits_for="relay"}', values: '300x59 301x59 0x120'}
      - {series: 'jetmesh_outbox_oldest_waiting_age_seconds{job="orders", schema="mesh", waits_for="owner"}', values: '900x59 901x59 0x120'}
      - {series: 'jetmesh_outbox_oldest_waiting_age_seconds{job="orders", schema="mesh", waits_for="outcome"}', values: '1800x59 1801x59 0x120'}
      - {series: 'jetmesh_durable_idle_seconds{job="orders", schema="mesh", subscription="gone", kind="owner"}', values: '900x59 901x59 0x120'}
      - {series: 'jetmesh_durable_pending_messages{job="orders", schema="mesh", subscription="gone", kind="owner"}', values: '1x240'}
      - {series: 'jetmesh_durable_ack_pending_messages{job="orders", schema="mesh", subscription="gone", kind="owner"}', values: '0x240'}
      - {series: 'jetmesh_durable_idle_seconds{job="orders", schema="mesh", subscription="slow", kind="owner"}', values: '0x240'}
      - {series: 'jetmesh_durable_pending_messages{job="orders", schema="mesh", subscription="slow", kind="owner"}', values: '9900x240'}
      - {series: 'jetmesh_durable_ack_pending_messages{job="orders", schema="mesh", subscription="slow", kind="owner"}', values: '100x59 101x59 0x120'}
      # Nothing waits for it: nobody needs to serve it at once.
      - {series: 'jetmesh_durable_idle_seconds{job="orders", schema="mesh", subscription="quiet", kind="owner"}', values: '9999x240'}
      - {series: 'jetmesh_durable_pending_messages{job="orders", schema="mesh", subscription="quiet", kind="owner"}', values: '0x240'}
      - {series: 'jetmesh_durable_ack_pending_messages{job="orders", schema="mesh", subscription="quiet", kind="owner"}', values: '0x240'}
      # A disabled endpoint rests.
      - {series: 'jetmesh_durable_idle_seconds{job="orders", schema="mesh", subscription="hook_1", kind="owner"}', values: '0x59 9999x59 0x120'}
      - {series: 'jetmesh_durable_pending_messages{job="orders", schema="mesh", subscription="hook_1", kind="owner"}', values: '0x59 99999x59 0x120'}
      - {series: 'jetmesh_durable_ack_pending_messages{job="orders", schema="mesh", subscription="hook_1", kind="owner"}', values: '0x240'}
      - {series: 'jetmesh_webhook_endpoint_disabled{job="hooks", subscription="hook_1", endpoint="default"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_webhook_queue_oldest_age_seconds{job="admin", subscription="hook_1"}', values: '0x59 9999x59 0x120'}
      - {series: 'jetmesh_webhook_queue_oldest_age_seconds{job="admin", subscription="hook_2"}', values: '1800x59 1801x59 0x120'}
      # One endpoint of several.
      - {series: 'jetmesh_webhook_endpoint_disabled{job="hooks", subscription="slow", endpoint="billing"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_stream_fill_ratio{job="orders", schema="mesh", stream="MESH_EVENTS", discard="new"}', values: '0.9x59 0.91x59 0.8x120'}
      - {series: 'jetmesh_stream_fill_ratio{job="orders", schema="mesh", stream="MESH_AUDIT", discard="old"}', values: '1x240'}
      - {series: 'jetmesh_outbox_exhausted_events{job="orders", schema="mesh"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_durable_dead_letters{job="orders", schema="mesh", subscription="slow", kind="owner"}', values: '5x240'}
      - {series: 'jetmesh_durable_dead_letters{job="orders", schema="mesh", subscription="(queues)", kind="queue"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_overtime_failures_total{job="orders", subscription="slow"}', values: '0x59 1+1x59 60x120'}
      - {series: 'jetmesh_exhausted_commands{job="admin"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_saga_open{job="checkout", outcome="dead"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_failing_commands{job="admin"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_saga_failing{job="checkout"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_saga_open{job="checkout", outcome="running"}', values: '5x240'}
      - {series: 'jetmesh_flows_open{job="admin", flow="create-order", state="dead"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_flows_open{job="admin", flow="create-order", state="running"}', values: '5x240'}
      - {series: 'jetmesh_flows_stuck{job="admin", flow="create-order", reason="overdue"}', values: '0x59 1x59 0x120'}
      - {series: 'jetmesh_saga_overdue_seconds{job="checkout"}', values: '600x59 601x59 0x120'}
      - {series: 'jetmesh_outbox_oldest_transaction_age_seconds{job="orders", schema="mesh"}', values: '3600x59 3601x59 0x120'}
      - {series: 'jetmesh_notifications_total{job="admin", sink="email", outcome="failed"}', values: '0x59 1x59 1x120'}
      - {series: 'jetmesh_notifications_total{job="admin", sink="email", outcome="retried"}', values: '0+1x240'}
      - {series: 'jetmesh_admin_audit_failures_total{job="admin"}', values: '0x59 1x59 1x120'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h50m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshRelayNotWorking", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshEventsNotPublished", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshEventsWithoutOwner", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshEventsNotHandled", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshSubscriptionNotServed", subscription="gone", kind="owner"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshSubscriptionLags", subscription="slow", kind="owner"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshStreamFull", stream="MESH_EVENTS"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshEventsExhausted", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshEventsKeepFailing", subscription="slow"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshDeadLetters", subscription="(queues)"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshCommandsExhausted"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshSagasDead", job="checkout"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshCommandsKeepFailing"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshSagasKeepFailing", job="checkout"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshSagasOverdue", job="checkout"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshFlowsDead", flow="create-order"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshFlowsStuck", flow="create-order", reason="overdue"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshWebhookEndpointDisabled", subscription="hook_1", endpoint="default"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshWebhookEndpointDisabled", subscription="slow", endpoint="billing"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshWebhookQueueLate", subscription="hook_2"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshOldTransaction", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshNotificationsNotSent", sink="email"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshAuditIncomplete", job="admin"}'}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3h30m, exp_samples: []}

  # The relays of one outbox are gone with their metrics, and come back.
  - interval: 1m
    input_series:
      - {series: 'jetmesh_outbox_lease_held{job="orders", schema="mesh"}', values: '1x10 stale _x30 1x20'}
      - {series: 'jetmesh_outbox_lease_held{job="mails", schema="mesh"}', values: '1x80'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 10m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples: [{value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshRelayNotWorking", job="orders", schema="mesh"}'}]
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 55m, exp_samples: []}

  # One grows by 3 % an hour, from 30 % on; another one by 1.4 % a day. The events stream grows until it makes room.
  - interval: 1m
    input_series:
      - {series: 'jetmesh_outbox_lease_held{job="orders", schema="mesh"}', values: '1x1200'}
      - {series: 'jetmesh_stream_fill_ratio{job="orders", schema="mesh", stream="KV_mesh-commands", discard="new"}', values: '0.3+0.0005x1000 0.5x200'}
      - {series: 'jetmesh_stream_fill_ratio{job="orders", schema="mesh", stream="MESH_DEAD", discard="new"}', values: '0.7+0.00001x1200'}
      - {series: 'jetmesh_stream_fill_ratio{job="orders", schema="mesh", stream="MESH_EVENTS", discard="new"}', values: '0.3+0.0005x1000 0.5x200'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 10h, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12h
        exp_samples: [{value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshStreamFillsUp", stream="KV_mesh-commands"}'}]
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 17h, exp_samples: []}

  # Topics, in the same three phases. Only the standby b exports the age, as beside an active relay that is stuck.
  - interval: 1m
    input_series:
      - {series: 'jetmesh_outbox_lease_held{job="orders", schema="mesh", instance="a"}', values: '1x240'}
      - {series: 'jetmesh_topic_unnumbered_age_seconds{job="orders", schema="mesh", instance="b"}', values: '300x59 301x59 0x120'}
      - {series: 'jetmesh_topic_stopped{job="orders", schema="mesh", consumer="ledger", reason="exhausted"}', values: '_x60 1x59 stale'}
      - {series: 'jetmesh_topic_lag_seconds{job="orders", schema="mesh", consumer="gone"}', values: '3600x59 3601x59 stale'}
      - {series: 'jetmesh_topic_lag_events{job="orders", schema="mesh", consumer="gone"}', values: '5x119 stale'}
      # It reads history.
      - {series: 'jetmesh_topic_stopped{job="orders", schema="mesh", consumer="search", reason="unsettled"}', values: '1x240'}
      - {series: 'jetmesh_topic_lag_seconds{job="orders", schema="mesh", consumer="search"}', values: '500000x240'}
      - {series: 'jetmesh_topic_lag_events{job="orders", schema="mesh", consumer="search"}', values: '1000000-1000x240'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h50m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshPublishedEventsWait", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshSubscriberStopped", job="orders", schema="mesh", consumer="ledger", reason="exhausted"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshSubscriberLags", job="orders", schema="mesh", consumer="gone"}'}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3h30m, exp_samples: []}

  # Conditions last for half an hour. Two outboxes report the commands, and a subscription has two states.
  - interval: 1m
    input_series:
      - {series: 'jetmesh_outbox_lease_held{job="orders", schema="mesh"}', values: '1x60'}
      - {series: 'jetmesh_outbox_condition{job="orders", condition="commands_overdue", level="attention"}', values: '1x30 stale'}
      - {series: 'jetmesh_outbox_condition{job="mails", condition="commands_overdue", level="attention"}', values: '1x30 stale'}
      - {series: 'jetmesh_outbox_condition{job="orders", condition="scheduled_not_moved", level="attention"}', values: '1x30 stale'}
      - {series: 'jetmesh_outbox_condition{job="orders", condition="check_sagas", level="attention"}', values: '1x30 stale'}
      - {series: 'jetmesh_outbox_condition{job="orders", condition="of_a_later_release", level="attention"}', values: '1x30 stale'}
      - {series: 'jetmesh_outbox_condition{job="orders", condition="subscription_hung", level="attention"}', values: '1x30 stale'}
      - {series: 'jetmesh_subscription_condition{job="orders", subscription="mail", state="hung", level="attention"}', values: '1x30 stale'}
      - {series: 'jetmesh_subscription_condition{job="mails", subscription="mail", state="behind", level="attention"}', values: '1x30 stale'}
      # These need nobody, or end soon.
      - {series: 'jetmesh_outbox_condition{job="orders", condition="topic_behind", level="notice"}', values: '1x60'}
      - {series: 'jetmesh_outbox_condition{job="orders", condition="scheduled_key_held", level="attention"}', values: '_x17 1x3 stale'}
      - {series: 'jetmesh_subscription_condition{job="orders", subscription="search", state="behind", level="notice"}', values: '1x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshNeedsAttention", condition="commands_overdue"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshNeedsAttention", condition="scheduled_not_moved"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshNeedsAttention", condition="check_sagas"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshNeedsAttention", condition="of_a_later_release"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshSubscriptionNeedsAttention", subscription="mail"}'}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 40m, exp_samples: []}

  # A problem that has an alert of its own gets no second one from its conditions.
  - interval: 1m
    input_series:
      - {series: 'jetmesh_outbox_lease_held{job="orders", schema="mesh"}', values: '0x30'}
      - {series: 'jetmesh_outbox_condition{job="admin", condition="relay_missing", level="attention"}', values: '1x30'}
      - {series: 'jetmesh_outbox_condition{job="admin", condition="scheduled_not_moved", level="attention"}', values: '1x30'}
      - {series: 'jetmesh_outbox_exhausted_events{job="orders", schema="mesh"}', values: '1x30'}
      - {series: 'jetmesh_outbox_condition{job="admin", condition="events_exhausted", level="attention"}', values: '1x30'}
      - {series: 'jetmesh_subscription_condition{job="admin", subscription="mail", state="failing", level="attention"}', values: '1x30'}
      - {series: 'jetmesh_overtime_failures_total{job="orders", subscription="slow"}', values: '0+1x30'}
      - {series: 'jetmesh_subscription_condition{job="admin", subscription="slow", state="retrying", level="attention"}', values: '1x30'}
      - {series: 'jetmesh_saga_failing{job="checkout"}', values: '1x30'}
      - {series: 'jetmesh_outbox_condition{job="admin", condition="check_sagas", level="attention"}', values: '1x30'}
      - {series: 'jetmesh_outbox_condition{job="admin", condition="process_failing", level="attention"}', values: '1x30'}
      - {series: 'jetmesh_subscription_condition{job="admin", subscription="ledger", state="process-failing", level="attention"}', values: '1x30'}
      - {series: 'jetmesh_subscription_condition{job="admin", subscription="ledger", state="stalled", level="attention"}', values: '1x30'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshRelayNotWorking", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshEventsExhausted", job="orders", schema="mesh"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshEventsKeepFailing", subscription="slow"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshSagasKeepFailing", job="checkout"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing", severity="warning", alertname="JetmeshNeedsAttention", condition="process_failing"}'}

  # No relay was ever scraped.
  - interval: 1m
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples: [{value: 1, labels: 'ALERTS{alertstate="firing", severity="critical", alertname="JetmeshRelayNotWorking"}'}]
