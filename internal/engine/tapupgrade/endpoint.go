package tapupgrade

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/tenant"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// An endpoint has the stored fields that the conversion needs. A document has them flat, or under "v2".
type endpoint struct {
	ID        string            `json:"id"`
	Consumers []string          `json:"consumers"`
	Types     []string          `json:"types"`
	Match     map[string]string `json:"match"`
	Tenant    string            `json:"tenant"`
	Owner     bool              `json:"owner"`
	Ordered   bool              `json:"ordered"`
	CreatedAt time.Time         `json:"createdAt"`
	QueuedAt  time.Time         `json:"queuedAt"`

	key    string
	hasTap bool // a durable or a checkpoint
}

func (e *endpoint) queue() string { return hookstream.QueuePrefix + e.ID }

// passes reports whether an event passes the endpoint's filters. The sender decides whether it is allowed.
func (e *endpoint) passes(ev *mesh.Event) bool {
	for name, value := range e.Match {
		if ev.Headers[name] != value {
			return false
		}
	}
	return tenant.Admits(e.Tenant, tenant.Of(ev.Headers)) && hookstream.MatchesType(e.Types, ev.Type)
}

func (c *Conversion) endpoints() *kv.Bucket { return kv.Open(c.bus.JS, c.bus.Names.WebhooksBucket()) }

func (e *endpoint) isConverted() bool { return !e.hasTap && !e.QueuedAt.IsZero() }

// listeners lists the endpoints that are no owners. stored is the result of storedTaps.
func (c *Conversion) listeners(ctx context.Context, stored []string) (list []*endpoint, err error) {
	err = c.endpoints().All(ctx, "endpoint.*", func(key string, data []byte, _ uint64) {
		e := &endpoint{key: key}
		both := struct {
			*endpoint
			V2 *endpoint `json:"v2"`
		}{e, e}
		if json.Unmarshal(data, &both) == nil && !e.Owner && strings.HasSuffix(key, "."+e.ID) { // webhook processes report a broken one
			_, e.hasTap = slices.BinarySearch(stored, e.queue())
			list = append(list, e)
		}
	})
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil, nil
	}
	return list, err
}

// storeQueuedAt leaves all other fields as they are, since even a missing one has a meaning.
func (c *Conversion) storeQueuedAt(ctx context.Context, e *endpoint, at time.Time) error {
	type document map[string]json.RawMessage
	e.QueuedAt = at
	text, err := json.Marshal(at)
	if err != nil {
		return err
	}
	_, err = kv.Change(ctx, c.endpoints(), e.key, func(stored *document, found bool) bool {
		var nested document
		switch {
		case !found:
		case json.Unmarshal((*stored)["v2"], &nested) == nil:
			nested["queuedAt"] = text
			(*stored)["v2"], _ = json.Marshal(nested) // it was read from JSON
		default:
			(*stored)["queuedAt"] = text
		}
		return found
	})
	return err
}
