package doctor

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/natsx/natsconn"
)

// A NATS limit below one of these values causes a warning.
const (
	minAckPending      = 1000
	minDuplicateWindow = 2 * time.Minute
)

// checkLimits reports each limit of the NATS account and server, with its consequence.
var checkLimits = check{"nats.limits", func(ctx context.Context, e *examination) ([]Finding, error) {
	l, err := natsconn.Of(e.m.JetStream()).Limits(ctx, e.m.Names.EventsStream(), e.m.Names.DeadStream())
	var findings []Finding
	add := func(limit string, value any, f Finding) {
		f.Subject = limit
		findings = append(findings, f.fact("limit", value))
	}
	if l.MaxBytesRequired {
		add("max_bytes_required", true, ok("every stream is created with a size"))
	}
	if n := l.MaxStreamBytes; n > 0 {
		add("disk_max_stream_bytes", n, ok("%s: no stream is larger", formatBytes(n)))
	}
	if n := l.MaxConsumers; n > 0 {
		f := ok("%d: each subscription and each outbox takes one", n)
		if l.Consumers >= n {
			f.Found = fmt.Sprintf("%d: all are in use, so no new subscription can start", n)
			f = f.level(Warning, natsconn.ConsumerLimitAdvice)
		}
		add("max_consumers", n, f)
	}
	if n := l.MaxAckPending; n > 0 {
		f := ok("%d: a subscription pauses while that many of its events run or wait for a retry", n)
		if n < minAckPending {
			f = f.level(Warning, "have the limit raised, then run `jetmesh topology apply --change`")
		}
		add("max_ack_pending", n, f)
	}
	if n := l.MaxRequestBatch; n > 0 {
		add("max_request_batch", n, ok("%d: no pull request asks for more messages", n))
	}
	if d := l.DuplicateWindow; d > 0 {
		f := ok("%s: a message that is sent again later than that is stored twice", formatAge(d))
		if d < minDuplicateWindow {
			f = f.level(Warning, "expect more repeated deliveries after a relay's crash; handlers must be idempotent, as transactional handlers are")
		}
		add("duplicate_window", seconds(d), f)
	}
	if len(findings) == 0 && err == nil {
		return []Finding{ok("no limit restricts the mesh")}, nil
	}
	return findings, err
}}
