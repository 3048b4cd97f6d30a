package natsconn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// apiResponse holds the error field that every JetStream API response has.
type apiResponse struct {
	Error *jetstream.APIError `json:"error"`
}

func (a *apiResponse) apiError() error {
	if a.Error == nil {
		return nil
	}
	return a.Error
}

// call sends a JSON request to the JetStream API and decodes the response into answer.
func (g *JS) call(ctx context.Context, limit time.Duration, endpoint string, request any, answer interface{ apiError() error }) error {
	data, err := json.Marshal(request)
	if err != nil {
		return err
	}
	msg, err := g.RequestWithTimeout(ctx, limit, jsAPI+endpoint, data)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(msg.Data, answer); err != nil {
		return err
	}
	return answer.apiError()
}

// listTimeout must exceed the 4 s that JetStream's meta leader waits for consumer leaders when it lists consumers.
const listTimeout = 8 * time.Second

// Durables lists the consumers of a stream, and the names of the consumers whose leader did not respond. The client's
// own listing silently drops such consumers, or loops forever if they come last.
func (g *JS) Durables(ctx context.Context, stream string) (infos []*jetstream.ConsumerInfo, unanswered []string, err error) {
	for offset := 0; ; {
		var page struct {
			apiResponse
			Total     int                       `json:"total"`
			Limit     int                       `json:"limit"`
			Consumers []*jetstream.ConsumerInfo `json:"consumers"`
			Missing   []string                  `json:"missing"`
		}
		if err := g.call(ctx, listTimeout, "CONSUMER.LIST."+stream, map[string]int{"offset": offset}, &page); err != nil {
			return nil, nil, fmt.Errorf("mesh: list durables: %w", err)
		}
		infos = append(infos, page.Consumers...)
		for _, name := range page.Missing {
			// A consumer whose servers are all down appears in both Missing and Consumers.
			if !slices.ContainsFunc(page.Consumers, func(c *jetstream.ConsumerInfo) bool { return c.Config.Name == name || c.Config.Durable == name }) {
				unanswered = append(unanswered, name)
			}
		}
		// Missing durables count in the offset too.
		offset += page.Limit
		if page.Limit <= 0 || offset >= page.Total {
			return infos, unanswered, nil
		}
	}
}

// maxPurgeRange is the number of sequences that one purge request covers. A stream accepts no writes during a purge.
const maxPurgeRange = 20_000

// PurgeSubject deletes a stream's messages that match filter, and returns how many it deleted.
func (g *JS) PurgeSubject(ctx context.Context, stream, filter string) (n int, err error) {
	s, err := g.Stream(ctx, stream)
	if err != nil {
		return 0, fmt.Errorf("mesh: open stream %s: %w", stream, err)
	}
	for next := uint64(1); ; {
		msg, err := s.GetMsg(ctx, next, jetstream.WithGetMsgSubject(filter))
		if large, ok := errors.AsType[*TooLargeError](err); ok {
			msg = large.Head
			err = nil
		}
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return n, nil
		}
		if err != nil {
			return n, fmt.Errorf("mesh: look for messages of %s: %w", filter, err)
		}
		next = msg.Sequence + maxPurgeRange
		var purged struct {
			apiResponse
			Purged int `json:"purged"`
		}
		if err := g.call(ctx, purgeTimeoutFor(ctx), "STREAM.PURGE."+stream, map[string]any{"filter": filter, "seq": next}, &purged); err != nil {
			return n, fmt.Errorf("mesh: delete messages of %s: %w", filter, err)
		}
		n += purged.Purged
	}
}

// SetStreamFields updates the given fields of a stream's configuration. All other fields keep their values, including
// fields that this client does not know.
func (g *JS) SetStreamFields(ctx context.Context, stream string, fields map[string]any) error {
	var info struct {
		apiResponse
		Config map[string]json.RawMessage `json:"config"`
	}
	if err := g.call(ctx, RequestTimeout, "STREAM.INFO."+stream, struct{}{}, &info); err != nil {
		return err
	}
	for name, value := range fields {
		encoded, err := json.Marshal(value)
		if err != nil {
			return err
		}
		info.Config[name] = encoded
	}
	return g.call(ctx, RequestTimeout, "STREAM.UPDATE."+stream, info.Config, new(apiResponse))
}

// CountSubjects returns a stream's info, including the message count of each subject that matches filter.
func (g *JS) CountSubjects(ctx context.Context, stream, filter string) (info *jetstream.StreamInfo, err error) {
	s, err := g.Stream(ctx, stream)
	if err == nil {
		info = s.CachedInfo()
		if info.State.Msgs > 0 {
			info, err = s.Info(ctx, jetstream.WithSubjectFilter(filter))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("mesh: count the messages of stream %s: %w", stream, err)
	}
	return info, nil
}

// Activity reports whether a durable exists, and whether [JS.ObserveDurable] saw a process pull from it or ack.
type Activity struct{ Exists, Pulled, Acked bool }

// ObserveDurable checks whether any process uses a durable. It samples several times, because even a busy durable has
// no waiting request between two pulls.
func (g *JS) ObserveDurable(ctx context.Context, stream, durable string) (a Activity, err error) {
	var floor uint64
	for look := 0; look < 6 && err == nil; look++ {
		var c jetstream.Consumer
		if c, err = g.Consumer(ctx, stream, durable); errors.Is(err, jetstream.ErrConsumerNotFound) {
			return Activity{}, nil
		}
		if err != nil {
			return a, fmt.Errorf("mesh: look up durable %s: %w", durable, err)
		}
		info := c.CachedInfo()
		a = Activity{Exists: true, Pulled: info.NumWaiting > 0, Acked: a.Acked || look > 0 && info.AckFloor.Consumer != floor}
		if a.Pulled {
			break
		}
		floor = info.AckFloor.Consumer
		err = retry.Sleep(ctx, 50*time.Millisecond)
	}
	return a, err
}
