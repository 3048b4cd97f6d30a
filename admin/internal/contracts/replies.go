package contracts

import (
	"context"
	"slices"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

var selectReplies = `with ` + unsettled("$1") + `
select id::text, consumer, coalesce(headers ->> '` + flowstate.HeaderKey + `', ''), content_type, payload from unsettled
where event_type = '` + flowstate.TypeReplied + `' and content_type <> '` + mesh.ErasedContentType + `'`

// flowConsumers returns the consumers that get the replies of a reader.
func flowConsumers(file shape.File, r shape.Reader) (consumers []string) {
	if !r.Reply {
		return nil
	}
	for _, data := range file.Flows {
		if data.Subscription == r.Subscription {
			consumers = append(consumers, data.Consumer)
		}
	}
	if consumers == nil { // the file lists no flows
		return []string{r.Subscription}
	}
	return consumers
}

// tryReplies tries the replies that are on their way to a flow. A reply names its request only by a key, which the flow's
// row explains. requests has the keys of this outbox's flows.
func (h *Handlers) tryReplies(ctx context.Context, ts *trials, requests map[string]route) error {
	var consumers []string
	for _, t := range ts.all {
		consumers = append(consumers, t.flowConsumers...)
	}
	if len(consumers) == 0 {
		return nil
	}
	var (
		id, consumer, key, contentType string
		payload                        []byte
	)
	return h.eachWaiting(ctx, ts, selectReplies, []any{consumers}, []any{&id, &consumer, &key, &contentType, &payload}, func() {
		request, known := requests[key]
		for _, t := range ts.all {
			switch {
			case !slices.Contains(t.flowConsumers, consumer):
			case !known:
				ts.tryPossibleReply(t, id, contentType, payload)
			case request == route{t.reader.Consumer, t.reader.Type}:
				ts.tryWaiting(t, id, contentType, payload)
			}
		}
	})
}

// tryPossibleReply tries a reply whose step is unknown, as when its flow is in another database. Such a reply can raise a
// doubt, but is no evidence of what the reader's participant writes.
func (ts *trials) tryPossibleReply(t *trial, id, contentType string, payload []byte) {
	if !ts.admit(payload) {
		return
	}
	apart := trial{reader: t.reader, added: t.added, removed: t.removed, hidden: t.hidden}
	found := apart.try(contentType, payload)
	t.findings.add(t.reader, id, doubted(found, ", but that reply may answer another step"), false)
}
