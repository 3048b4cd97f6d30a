package doctor

import (
	"context"
	"fmt"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/text/quantity"
)

// maxLettersRead bounds the dead letters whose headers are read to count their events.
const maxLettersRead = 20_000

// checkDeadLetters counts the events that have a dead letter. An event gets another letter for each failed replay.
var checkDeadLetters = check{"dead_letters", func(ctx context.Context, e *examination) ([]Finding, error) {
	s, err := e.m.JetStream().Stream(ctx, e.m.Names.DeadStream())
	if err != nil {
		return nil, fmt.Errorf("open stream %s: %w", e.m.Names.DeadStream(), err)
	}
	info := s.CachedInfo()
	letters := info.State.Msgs
	if letters == 0 {
		return []Finding{ok("none").fact("count", letters)}, nil
	}
	old := info.TimeStamp.Sub(info.State.FirstTime)
	f := ok("%d, the oldest for %s", letters, formatAge(old))
	if events, known := e.countDeadEvents(ctx, letters); known {
		if events < letters {
			f = ok("%s, the oldest for %s; with those of failed replays, %d dead letters", quantity.Of(events, "event"), formatAge(old), letters)
		}
		f = f.fact("events", events)
	}
	f = f.fact("count", letters).fact("oldestAgeSeconds", seconds(old))
	return []Finding{f.level(Warning, "fix the cause, then replay or skip the events, or discard the dead letters")}, nil
}}

// countDeadEvents counts an event once for each subscription in which it is exhausted. The number is unknown if there
// are too many letters, or if they cannot be read: the warning must depend on neither.
func (e *examination) countDeadEvents(ctx context.Context, letters uint64) (events uint64, known bool) {
	layers := engine.Of(e.m)
	if letters > maxLettersRead || !layers.Bus.JS.Rights(ctx, layers.Bus.Log).AllowsAll("$JS.API.STREAM.MSG.GET."+e.m.Names.DeadStream()) {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(ctx, e.Timeout/2)
	defer cancel()
	seen := map[[2]string]bool{}
	err := layers.DeadLetters.EachDeadLetter(ctx, meshtype.DeadFilter{}, func(d meshtype.DeadLetter) error {
		seen[[2]string{d.Subscription, d.ID}] = true
		return nil
	})
	return uint64(len(seen)), err == nil
}
