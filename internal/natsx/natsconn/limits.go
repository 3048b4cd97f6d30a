package natsconn

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// MaxAckPending bounds the messages of one durable that are running or wait for a retry.
// The server's default of 1,000 would let a thousand failing events stop the rest.
const MaxAckPending = 100_000

// codeMaxAckPendingExceeded is JetStream's error code for a consumer whose max_ack_pending exceeds a limit.
const codeMaxAckPendingExceeded = 10121

// The remedies for [AtConnectionLimit] and [AtConsumerLimit].
const (
	ConnectionLimitAdvice = "raise max_connections of the NATS server or account, or stop other clients"
	ConsumerLimitAdvice   = "remove an unused subscriber, or raise max_consumers of the NATS account and run `jetmesh topology apply --change`"
)

// AtConnectionLimit reports whether NATS has refused a connection because it has too many. At the first connect, the
// client passes on only the server's text.
func AtConnectionLimit(err error) bool {
	text := fmt.Sprint(err)
	return strings.Contains(text, nats.MAX_CONNECTIONS_ERR) || strings.Contains(text, nats.MAX_ACCOUNT_CONNECTIONS_ERR)
}

// AtConsumerLimit reports whether NATS has refused a consumer because it has too many.
func AtConsumerLimit(err error) bool {
	_, is := RefusedWith(err, jetstream.JSErrCodeMaximumConsumersLimit)
	return is
}

// metaWantedAckPending is a metadata key of a durable whose max_ack_pending was lowered to fit a limit. It holds the
// requested value.
const metaWantedAckPending = "mesh.wanted_max_ack_pending"

// RefusedWith reports whether err is a JetStream API error with the given code. It also returns the last word of the
// description, where the server states the exceeded limit.
func RefusedWith(err error, code jetstream.ErrorCode) (limit string, is bool) {
	api, ok := errors.AsType[*jetstream.APIError](err)
	if !ok || api.ErrorCode != code {
		return "", false
	}
	return api.Description[strings.LastIndex(api.Description, " ")+1:], true
}

// PutWithinAckLimit calls put to create or update a consumer. If the server, account or stream limits max_ack_pending,
// it retries with that limit. If the account has no tier for one replica, it retries with three.
func PutWithinAckLimit(ctx context.Context, cfg jetstream.ConsumerConfig, put func(context.Context, jetstream.ConsumerConfig) (jetstream.Consumer, error)) (jetstream.Consumer, error) {
	for {
		c, err := put(ctx, cfg)
		if AtConsumerLimit(err) {
			return nil, fmt.Errorf("%w; %s", err, ConsumerLimitAdvice)
		}
		if _, noTier := RefusedWith(err, codeNoTier); noTier && cfg.Replicas <= 1 {
			cfg.Replicas = 3
			continue
		}
		text, _ := RefusedWith(err, codeMaxAckPendingExceeded)
		limit, _ := strconv.Atoi(text)
		if limit <= 0 || limit >= cfg.MaxAckPending {
			return c, err
		}
		metadata := map[string]string{metaWantedAckPending: strconv.Itoa(cfg.MaxAckPending)}
		maps.Copy(metadata, cfg.Metadata)
		cfg.MaxAckPending = limit
		cfg.Metadata = metadata
	}
}

// WantedAckPending returns the max_ack_pending that was requested for a durable, before any limit lowered it.
func WantedAckPending(cfg jetstream.ConsumerConfig) int {
	if wanted, err := strconv.Atoi(cfg.Metadata[metaWantedAckPending]); err == nil {
		return wanted
	}
	return cfg.MaxAckPending
}

// Limits are the resource limits that NATS imposes on the mesh. A zero field means that no limit is known.
type Limits struct {
	MaxBytesRequired bool          // every stream must set max_bytes
	MaxStreamBytes   int64         // maximum size of one stream
	MaxConsumers     int           // of each stream
	MaxAckPending    int           // unacked events per subscription; set only if below the mesh's 100,000
	MaxRequestBatch  int           // messages per pull request
	DuplicateWindow  time.Duration // set only if below the mesh's one hour
}

// Limits returns the account's and the server's limits. The server does not report its limits, so they are inferred
// from existing streams and durables.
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
		LowerLimit(&l.MaxRequestBatch, d.Config.MaxRequestBatch)
		if d.Config.MaxAckPending < WantedAckPending(d.Config) {
			LowerLimit(&l.MaxAckPending, d.Config.MaxAckPending)
		}
	}
	return l, err
}

// AccountLimits returns the account's limits, taking the strictest value across all tiers.
func (g *JS) AccountLimits(ctx context.Context) (l Limits, err error) {
	account, err := g.AccountInfo(ctx)
	if err != nil {
		return l, fmt.Errorf("mesh: ask for JetStream's limits: %w", err)
	}
	add := func(of jetstream.AccountLimits) {
		l.MaxBytesRequired = l.MaxBytesRequired || of.MaxBytesRequired
		LowerLimit(&l.MaxStreamBytes, of.StoreMaxStreamBytes)
		LowerLimit(&l.MaxConsumers, of.MaxConsumers)
		if of.MaxAckPending < MaxAckPending {
			LowerLimit(&l.MaxAckPending, of.MaxAckPending)
		}
	}
	add(account.Limits)
	for _, tier := range account.Tiers {
		add(tier.Limits)
	}
	return l, nil
}

// LowerLimit sets *limit to the new value if that is stricter, and reports whether it did. Zero or less means
// unlimited.
func LowerLimit[T ~int | ~int64](limit *T, to T) bool {
	if to <= 0 || *limit > 0 && *limit <= to {
		return false
	}
	*limit = to
	return true
}
