package doctor

// runbook returns the link to the manual's section for a check's warnings and errors.
func runbook(check string) string {
	switch check {
	case "postgres.connection":
		return "docs/operating/runbook.md#postgres-is-down"
	case "nats.connection":
		return "docs/operating/runbook.md#nats-is-down"
	case "postgres.oldest_transaction", "postgres.prepared_transactions", "outbox.table":
		return "docs/operating/runbook.md#an-old-transaction"
	case "postgres.connections", "postgres.disk", "postgres.standby", "postgres.locks":
		return "docs/operating/runbook.md#postgres-is-overloaded"
	case "streams.writes":
		return "docs/operating/runbook.md#the-disk-of-nats-was-full"
	case "admin.backup":
		return "docs/operating/runbook.md#a-lost-nats-store"
	case "nats.leaf_node":
		return "docs/operating/servers.md#large-events"
	case "relay.lease":
		return "docs/operating/runbook.md#no-active-relay"
	case "outbox.unpublished", "outbox.unsettled", "outbox.waiting", "outbox.stalled":
		return "docs/operating/runbook.md#stuck-events"
	case "outbox.unowned":
		return "docs/operating/runbook.md#a-handover-waits"
	case "topics.waiting":
		return "docs/operating/runbook.md#published-events-wait"
	case "topics.stopped", "topics.abandoned", "topics.retention", "topics.unsubscribed", "topics.rebuild", "topics.corrupt", "topics.types", "topics.misspelt", "topics.order":
		return "docs/operating/runbook.md#a-subscriber-is-stuck"
	case "outbox.failed", "dead_letters":
		return "docs/operating/runbook.md#failed-events"
	case "outbox.held", "subscription.hold":
		return "docs/operating/runbook.md#held-events"
	case "commands.overdue":
		return "docs/operating/runbook.md#overdue-commands"
	case "commands.failing":
		return "docs/operating/runbook.md#failing-commands"
	case "sagas":
		return "docs/operating/runbook.md#dead-sagas"
	case "flows.dead", "flows.stalled", "flows.overdue", "flows.flagged", "flows.failover":
		return "docs/operating/runbook.md#stuck-flows"
	case "streams.state":
		return "docs/operating/runbook.md#a-full-stream"
	case "webhooks":
		return "docs/operating/runbook.md#failing-webhooks"
	case "process.failing":
		return "docs/operating/runbook.md#a-process-keeps-failing"
	case "subscription.lag", "subscription.hung", "subscription.pool", "subscription.fair":
		return "docs/operating/runbook.md#subscription-lag"
	case "subscription.passed_over":
		return "docs/operating/runbook.md#a-tap-passed-over-events"
	case "subscription.restored":
		return "docs/operating/runbook.md#a-database-was-restored"
	case "subscription.gap":
		return "docs/operating/runbook.md#a-tap-missed-events"
	default:
		return "docs/operating/runbook.md#doctor-checks"
	}
}
