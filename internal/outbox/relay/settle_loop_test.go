package relay

import (
	"encoding/json"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/wire"
)

type outcomesMsg struct {
	jetstream.Msg
	data []byte
}

func (m outcomesMsg) Data() []byte       { return m.data }
func (outcomesMsg) Headers() nats.Header { return nil }

// A further message of the same size arrives every 30 ms, on a simulated clock.
func TestOnlyABacklogWaitsForMoreOutcomes(t *testing.T) {
	for name, c := range map[string]struct {
		outcomes, inFlight, messages int
		waits                        time.Duration
	}{
		"a small message":           {minGatherBatch - 1, 10_000, 1, 0},
		"the last of a backlog":     {500, 500, 1, 0},
		"the last two of a backlog": {500, 1000, 2, 30 * time.Millisecond},
		"a slow backlog":            {500, 10_000, 4, maxGatherWait},
		"a full statement":          {maxSettleBatch / 2, 10_000, 2, 30 * time.Millisecond},
	} {
		data, err := json.Marshal(map[string]any{"instance": "a", "failed": slices.Repeat([]wire.Outcome{{Code: "handler_error"}}, c.outcomes)})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			s := &settler{lines: &lines{}, session: &session{}, publisher: &publisher{byID: map[string]*inFlightRow{}}}
			for i := range c.inFlight {
				s.publisher.byID[strconv.Itoa(i)] = nil
			}
			msg, queue := outcomesMsg{data: data}, make(chan jetstream.Msg, 10)
			for i := range cap(queue) {
				defer time.AfterFunc(time.Duration(i+1)*30*time.Millisecond, func() { queue <- msg }).Stop()
			}
			began := time.Now()
			if got := s.gather(queue, msg); len(got) != c.messages || time.Since(began) != c.waits {
				t.Errorf("%s: %d messages after %s, want %d after %s", name, len(got), time.Since(began), c.messages, c.waits)
			}
		})
	}
}
