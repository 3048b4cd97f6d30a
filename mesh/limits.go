package mesh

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

// The mesh asks for its defaults first, since programs of the first release compare them exactly. Only when the server refuses does
// it ask for less. A server tells its own limits nowhere but at the end of that refusal.

// Codes by which the server refuses a stream or a consumer.
const (
	codeInvalidStream    = 10052
	codeMaxBytesRequired = 10113
	codeManyAckPending   = 10121
	codeStreamTooLarge   = 10122
)

// metaWantedAckPending marks a durable whose max_ack_pending a limit has lowered, and holds the value that was asked for.
const metaWantedAckPending = "mesh.wanted_max_ack_pending"

// maxDescription leaves room for an ellipsis within the 4,096 bytes that a server allows a consumer's description.
const maxDescription = 4093

// refusedWith reports whether err has a code, and returns the last word of its text.
func refusedWith(err error, code jetstream.ErrorCode) (limit string, is bool) {
	api, ok := errors.AsType[*jetstream.APIError](err)
	if !ok || api.ErrorCode != code {
		return "", false
	}
	return api.Description[strings.LastIndex(api.Description, " ")+1:], true
}

// withinAckLimit creates or updates a consumer with as much of its max_ack_pending as server, account and stream allow.
func withinAckLimit(ctx context.Context, cfg jetstream.ConsumerConfig, put func(context.Context, jetstream.ConsumerConfig) (jetstream.Consumer, error)) (jetstream.Consumer, error) {
	for {
		c, err := put(ctx, cfg)
		text, _ := refusedWith(err, codeManyAckPending)
		limit, _ := strconv.Atoi(text)
		if limit <= 0 || limit >= cfg.MaxAckPending {
			return c, err
		}
		metadata := map[string]string{metaWantedAckPending: strconv.Itoa(cfg.MaxAckPending)}
		maps.Copy(metadata, cfg.Metadata)
		cfg.MaxAckPending, cfg.Metadata = limit, metadata
	}
}

// wantedAckPending is the max_ack_pending that a durable would have without limits.
func wantedAckPending(cfg jetstream.ConsumerConfig) int {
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
func (m *Mesh) Limits(ctx context.Context) (Limits, error) {
	l, err := m.accountLimits(ctx)
	if err != nil {
		return l, err
	}
	dead, err := m.js.Stream(ctx, m.Names.DeadStream())
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return l, nil
	}
	if err != nil {
		return l, fmt.Errorf("mesh: look up stream %s: %w", m.Names.DeadStream(), err)
	}
	if window := dead.CachedInfo().Config.Duplicates; window < time.Hour {
		l.DuplicateWindow = window
	}
	durables, _, err := m.listDurables(ctx, m.Names.EventsStream())
	for _, d := range durables {
		lower(&l.MaxRequestBatch, d.Config.MaxRequestBatch)
		if d.Config.MaxAckPending < wantedAckPending(d.Config) {
			lower(&l.MaxAckPending, d.Config.MaxAckPending)
		}
	}
	return l, err
}

// accountLimits are the strictest of all tiers.
func (m *Mesh) accountLimits(ctx context.Context) (l Limits, err error) {
	account, err := m.js.AccountInfo(ctx)
	if err != nil {
		return l, fmt.Errorf("mesh: ask for JetStream's limits: %w", err)
	}
	add := func(of jetstream.AccountLimits) {
		l.MaxBytesRequired = l.MaxBytesRequired || of.MaxBytesRequired
		lower(&l.MaxStreamBytes, of.StoreMaxStreamBytes)
		lower(&l.MaxConsumers, of.MaxConsumers)
		if of.MaxAckPending < maxAckPending {
			lower(&l.MaxAckPending, of.MaxAckPending)
		}
	}
	add(account.Limits)
	for _, tier := range account.Tiers {
		add(tier.Limits)
	}
	return l, nil
}

// lower makes a limit stricter, and reports whether it did. Zero and less mean no limit.
func lower[T ~int | ~int64](limit *T, to T) bool {
	if to <= 0 || *limit > 0 && *limit <= to {
		return false
	}
	*limit = to
	return true
}
