package overview

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// A handledMeter turns the processes' counts of successes into events handled per minute. A durable's counters cannot
// tell a success from a postponement, or from a message that was handed back.
type handledMeter struct {
	mu        sync.Mutex
	current   bool                     // the stored reports have been read
	processes map[string]processCounts // by the key of the process's record
	minute    int64                    // that was read last
	handled   map[string]int64         // since then, by subscription
}

type processCounts struct {
	startedAt time.Time
	handled   map[string]int64
}

func newHandledMeter() *handledMeter {
	return &handledMeter{processes: map[string]processCounts{}, handled: map[string]int64{}}
}

// follow notes each report until ctx ends. Polling would miss the last one of a process, which it deletes at once.
func (h *handledMeter) follow(ctx context.Context, m *mesh.Mesh, f streamread.Follower) {
	f.OnCaughtUp = func(streamread.Moment) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.current = true
	}
	records := bucket.Bucket{Documents: engine.Documents{Mesh: m, Bucket: m.Names.FloorsBucket()}}
	records.Follow(ctx, floors.Process.Key("*"), h.note, f)
}

func (h *handledMeter) note(key string, record []byte) {
	var p roster.Process
	err := json.Unmarshal(record, &p)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil { // it was deleted
		delete(h.processes, key)
		return
	}
	before, known := h.processes[key]
	if !known || !before.startedAt.Equal(p.StartedAt) {
		before = processCounts{p.StartedAt, map[string]int64{}}
		h.processes[key] = before
		known = h.current && p.SeenAt.Sub(p.StartedAt) < roster.StaleAfter // an older one's successes may be of any minute
	}
	for _, sub := range p.Subscriptions {
		if more := sub.Handled - before.handled[sub.Name]; more > 0 {
			before.handled[sub.Name] = sub.Handled
			if known {
				h.handled[sub.Name] += more
			}
		}
	}
}

// read returns how many events each subscription has handled since the previous minute, or nil if that minute was not
// read.
func (h *handledMeter) read(minute int64) map[string]int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	handled := h.handled
	if h.minute != minute-1 {
		handled = nil
	}
	h.minute = minute
	h.handled = map[string]int64{}
	return handled
}
