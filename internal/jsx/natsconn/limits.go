package natsconn

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// MaxAckPending bounds the messages of one durable that are running or wait for a retry.
// The server's default of 1,000 would let a thousand failing events stop the rest.
const MaxAckPending = 100_000

// codeManyAckPending is the refusal of a consumer whose max_ack_pending exceeds a limit.
const codeManyAckPending = 10121

// metaWantedAckPending marks a durable whose max_ack_pending a limit has lowered, and holds the value that was asked for.
const metaWantedAckPending = "mesh.wanted_max_ack_pending"

// RefusedWith reports whether err has a code, and returns the last word of its text.
func RefusedWith(err error, code jetstream.ErrorCode) (limit string, is bool) {
	api, ok := errors.AsType[*jetstream.APIError](err)
	if !ok || api.ErrorCode != code {
		return "", false
	}
	return api.Description[strings.LastIndex(api.Description, " ")+1:], true
}

// WithinAckLimit creates or updates a consumer with as much of its max_ack_pending as server, account and stream allow.
func WithinAckLimit(ctx context.Context, cfg jetstream.ConsumerConfig, put func(context.Context, jetstream.ConsumerConfig) (jetstream.Consumer, error)) (jetstream.Consumer, error) {
	for {
		c, err := put(ctx, cfg)
		text, _ := RefusedWith(err, codeManyAckPending)
		limit, _ := strconv.Atoi(text)
		if limit <= 0 || limit >= cfg.MaxAckPending {
			return c, err
		}
		metadata := map[string]string{metaWantedAckPending: strconv.Itoa(cfg.MaxAckPending)}
		maps.Copy(metadata, cfg.Metadata)
		cfg.MaxAckPending, cfg.Metadata = limit, metadata
	}
}

// WantedAckPending is the max_ack_pending that a durable would have without limits.
func WantedAckPending(cfg jetstream.ConsumerConfig) int {
	if wanted, err := strconv.Atoi(cfg.Metadata[metaWantedAckPending]); err == nil {
		return wanted
	}
	return cfg.MaxAckPending
}

// Limits are the resource limits that NATS sets for the mesh. Zero means that none is known.
type Limits struct {
	MaxBytesRequired bool          // every stream needs a size
	MaxStreamBytes   int64         // of one stream
	MaxConsumers     int           // each subscription takes one
	MaxAckPending    int           // events of one subscription that run or wait for a retry; only if below the mesh's 100,000
	MaxRequestBatch  int           // messages of one pull request
	DuplicateWindow  time.Duration // only if below the mesh's hour
}

// Limits reads the limits of the account. Those of the server show only in the streams and durables that were made under them.
func (g *JS) Limits(ctx context.Context, eventsStream, deadStream string) (Limits, error) {
	l, err := g.AccountLimits(ctx)
	if err != nil {
		return l, err
	}
	dead, err := g.Stream(ctx, deadStream)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return l, nil
	}
	if err != nil {
		return l, fmt.Errorf("mesh: look up stream %s: %w", deadStream, err)
	}
	if window := dead.CachedInfo().Config.Duplicates; window < time.Hour {
		l.DuplicateWindow = window
	}
	durables, _, err := g.Durables(ctx, eventsStream)
	for _, d := range durables {
		Lower(&l.MaxRequestBatch, d.Config.MaxRequestBatch)
		if d.Config.MaxAckPending < WantedAckPending(d.Config) {
			Lower(&l.MaxAckPending, d.Config.MaxAckPending)
		}
	}
	return l, err
}

// AccountLimits are the strictest of all tiers.
func (g *JS) AccountLimits(ctx context.Context) (l Limits, err error) {
	account, err := g.AccountInfo(ctx)
	if err != nil {
		return l, fmt.Errorf("mesh: ask for JetStream's limits: %w", err)
	}
	add := func(of jetstream.AccountLimits) {
		l.MaxBytesRequired = l.MaxBytesRequired || of.MaxBytesRequired
		Lower(&l.MaxStreamBytes, of.StoreMaxStreamBytes)
		Lower(&l.MaxConsumers, of.MaxConsumers)
		if of.MaxAckPending < MaxAckPending {
			Lower(&l.MaxAckPending, of.MaxAckPending)
		}
	}
	add(account.Limits)
	for _, tier := range account.Tiers {
		add(tier.Limits)
	}
	return l, nil
}

// Lower makes a limit stricter, and reports whether it did. Zero and less mean no limit.
func Lower[T ~int | ~int64](limit *T, to T) bool {
	if to <= 0 || *limit > 0 && *limit <= to {
		return false
	}
	*limit = to
	return true
}
