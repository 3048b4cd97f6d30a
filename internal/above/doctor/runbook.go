package doctor

// runbook returns the link to the manual's section for a check's warnings and errors.
func runbook(check string) string {
	switch check {
	case "postgres.connection":
		return "docs/runbook.md#postgres-is-down"
	case "nats.connection":
		return "docs/runbook.md#nats-is-down"
	case "postgres.oldest_transaction", "postgres.prepared_transactions", "outbox.table":
		return "docs/runbook.md#an-old-transaction"
	case "nats.leaf_node":
		return "docs/servers.md#large-events"
	case "relay.lease":
		return "docs/runbook.md#no-active-relay"
	case "outbox.unpublished", "outbox.unsettled", "outbox.waiting", "outbox.stalled":
		return "docs/runbook.md#stuck-events"
	case "outbox.unowned":
		return "docs/runbook.md#a-handover-waits"
	case "topics.waiting":
		return "docs/runbook.md#published-events-wait"
	case "topics.stopped", "topics.abandoned", "topics.retention", "topics.unsubscribed", "topics.rebuild", "topics.corrupt", "topics.types":
		return "docs/runbook.md#a-subscriber-is-stuck"
	case "outbox.failed", "dead_letters":
		return "docs/runbook.md#failed-events"
	case "outbox.held", "subscription.hold":
		return "docs/runbook.md#held-events"
	case "sagas":
		return "docs/runbook.md#dead-sagas"
	case "flows.dead", "flows.stalled", "flows.overdue", "flows.flagged", "flows.failover":
		return "docs/runbook.md#stuck-flows"
	case "streams.state":
		return "docs/runbook.md#a-full-stream"
	case "webhooks":
		return "docs/runbook.md#failing-webhooks"
	case "subscription.lag":
		return "docs/runbook.md#subscription-lag"
	case "subscription.passed_over":
		return "docs/runbook.md#a-tap-passed-over-events"
	case "subscription.gap":
		return "docs/runbook.md#a-tap-missed-events"
	default:
		return "docs/runbook.md#doctor-checks"
	}
}
