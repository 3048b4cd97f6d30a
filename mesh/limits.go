package mesh

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsconn"
)

// The mesh asks for its defaults first, since programs of the first release compare them exactly. Only when the server refuses does
// it ask for less. A server tells its own limits nowhere but at the end of that refusal.

// Codes by which the server refuses a stream or a consumer.
const (
	codeInvalidStream    = 10052
	codeMaxBytesRequired = 10113
	codeStreamTooLarge   = 10122
)

// maxDescription leaves room for an ellipsis within the 4,096 bytes that a server allows a consumer's description.
const maxDescription = 4093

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
	durables, _, err := m.js.Durables(ctx, m.Names.EventsStream())
	for _, d := range durables {
		lower(&l.MaxRequestBatch, d.Config.MaxRequestBatch)
		if d.Config.MaxAckPending < natsconn.WantedAckPending(d.Config) {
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
