package contracts

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
)

// A tap's reader names the consumer of its source. Its waiting events are rows of the tap's own consumer, or rows of the
// source that the relay has yet to copy.

// deployedTaps has the mesh's taps, and the durables that may own their consumers.
type deployedTaps struct {
	all      taps.All
	durables map[string]meshtype.Durable // by subscription
}

// readTaps asks NATS only if a reader is a tap's.
func (h *Handlers) readTaps(ctx context.Context, ts *trials) (d deployedTaps, err error) {
	if !slices.ContainsFunc(ts.all, func(t *trial) bool { return t.reader.Tap }) {
		return d, nil
	}
	if d.all, err = engine.Of(h.Mesh).Registry.Taps(ctx); err != nil {
		return d, err
	}
	durables, err := engine.Of(h.Mesh).Registry.Durables(ctx)
	d.durables = map[string]meshtype.Durable{}
	for _, durable := range durables {
		d.durables[durable.Subscription] = durable
	}
	return d, err
}

// consumerOf returns the consumer of a tap's copies, or "" if the reader is no tap's. A renamed tap keeps its consumers.
func (d deployedTaps) consumerOf(r shape.Reader) string {
	if !r.Tap {
		return ""
	}
	for _, consumer := range d.durables[r.Subscription].Consumers {
		if d.all[consumer].Source == r.Consumer {
			return consumer
		}
	}
	return taps.Consumer(r.Subscription, r.Consumer)
}

// startsBeforeDeploy reports whether the deploy adds a type to a tap, and the reader's start may apply to that type.
func (d deployedTaps) startsBeforeDeploy(r shape.Reader) bool {
	types := d.all[d.consumerOf(r)].Types
	_, named := types[r.Type]
	_, all := types[mesh.AnyType]
	return r.Tap && !named && !all && (len(types) == 0 || !d.durables[r.Subscription].Ordered)
}

const selectOfSource = `select coalesce(o.headers ->> '` + mesh.PublishedIDHeader + `', o.id::text), o.content_type, ` + sharedpayload.OfRow + `
from {{schema}}.outbox o where o.consumer = $1 and o.event_type = $2 and ` + taps.Copyable

// selectUncopied finds the rows that were sent, and that a tap with consumer $3 will get: those of the last $4, and those
// that the relay has yet to look at.
const selectUncopied = selectOfSource + ` and $4::interval > '0' and o.published_at > now() - $4::interval
union all
select o.* from {{schema}}.tap t, lateral (` + selectOfSource + ` and o.seq > t.place and o.published_at >= t.start_at
	and (select true from {{schema}}.outbox c where c.id = {{schema}}.topic_copy_id(o.id, t.consumer, 0)) is null offset 0) o
where t.consumer = $3 and t.event_type in ($2, '` + mesh.AnyType + `')`

// tryUncopied tries each tap's reader on the events that its source has got already, and the tap has not.
func (h *Handlers) tryUncopied(ctx context.Context, ts *trials, deployed deployedTaps) error {
	var (
		id, contentType string
		payload         []byte
	)
	for _, t := range ts.all {
		r := t.reader
		if !r.Tap || ts.full() {
			continue
		}
		var lookback time.Duration
		if deployed.startsBeforeDeploy(r) && r.From != shape.FromNow && r.From != shape.FromTime {
			lookback = taps.Lookback
		}
		err := h.eachWaiting(ctx, ts, selectUncopied, []any{r.Consumer, r.Type, deployed.consumerOf(r), lookback}, []any{&id, &contentType, &payload}, func() {
			ts.tryWaiting(t, id, contentType, payload)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// tryTapHistory tries each tap that will start at a time on the rest of its source's rows. The file lacks that time.
func (h *Handlers) tryTapHistory(ctx context.Context, ts *trials, deployed deployedTaps) error {
	var (
		id, contentType string
		payload         []byte
	)
	for _, t := range ts.all {
		r := t.reader
		if r.From != shape.FromTime || !deployed.startsBeforeDeploy(r) || ts.full() {
			continue
		}
		err := h.eachWaiting(ctx, ts, selectOfSource, []any{r.Consumer, r.Type}, []any{&id, &contentType, &payload}, func() {
			if !t.waited[id] && !t.sampled[id] {
				ts.tryHistory(t, id, contentType, payload)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
