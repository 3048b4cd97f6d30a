package natsconn

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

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
