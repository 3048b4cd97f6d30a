package doctor

import (
	"cmp"
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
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
		streams, unlisted := engine.Of(e.m).Topology.Streams(ctx)
		err = cmp.Or(err, unlisted)
		add("max_consumers", n, consumerLimitFinding(n, streams, e.m.Names))
	}
	if n := l.MaxAckPending; n > 0 {
		f := ok("%d: a subscriber pauses while that many of its events run or wait for a retry", n)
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

// consumerLimitFinding judges the stream with the most consumers, since the account's limit applies to each stream.
func consumerLimitFinding(limit int, streams []*jetstream.StreamInfo, names mesh.Names) Finding {
	fullest := new(jetstream.StreamInfo)
	for _, s := range streams {
		if s.Config.Name == names.EventsStream() && s.State.Consumers >= limit {
			return ok("%d: all are in use, so no new subscriber can start", limit).level(Warning, natsconn.ConsumerLimitAdvice)
		}
		if s.State.Consumers > fullest.State.Consumers {
			fullest = s
		}
	}
	if fullest.State.Consumers >= limit {
		f := ok("%d: all are in use on stream %s, so a new process gets none there", limit, fullest.Config.Name)
		return f.level(Warning, "raise max_consumers of the NATS account and run `jetmesh topology apply --change`, or run fewer processes")
	}
	return ok("%d for each stream, and the fullest has %d: each subscriber, outbox and process takes one", limit, fullest.State.Consumers)
}
