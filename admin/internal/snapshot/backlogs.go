package snapshot

import (
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/eventstate"
)

const (
	backlogWindow         = 5 * time.Minute
	backlogSampleInterval = 10 * time.Second
	minBacklogPeriod      = 20 * time.Second // of a trend
)

// A backlogSample has the subscriptions' waiting events as their pages count them. It lists no empty backlog.
type backlogSample struct {
	at     time.Time
	events map[string]int // -1 if the count is cut off
}

func (s *Snapshot) sampleBacklogs(failures *view.View) {
	if n := len(s.backlogs); !s.IsCurrent(PostgresServer, NATSServer) || s.rows == nil || n > 0 && s.At.Sub(s.backlogs[n-1].at) < backlogSampleInterval {
		return
	}
	sample, t := backlogSample{s.At, map[string]int{}}, s.Tally(failures)
	for i := range s.Subscriptions {
		sub := &s.Subscriptions[i]
		if c := t.StatesInSnapshot(sub); subview.Backlog(c) > 0 {
			sample.events[sub.Name] = backlogOf(c)
		}
	}
	recent := slices.DeleteFunc(slices.Clone(s.backlogs), func(old backlogSample) bool { return s.At.Sub(old.at) > backlogWindow })
	s.backlogs = append(recent, sample)
}

func backlogOf(c *client.EventCounts) int {
	if slices.Contains(c.AtLeast, eventstate.Waiting) || slices.Contains(c.AtLeast, "withoutCopy") {
		return -1
	}
	return subview.Backlog(c)
}

// BacklogFall returns by how many events a subscription's backlog falls in a minute, since its peak of the last five
// minutes. It is 0 or less for one that does not fall, and nil for one that is too new to tell.
func (t *Tally) BacklogFall(subscription string) *float64 {
	samples := t.snap.backlogs
	for i := len(samples) - 1; i >= 0; i-- {
		if samples[i].events[subscription] <= 0 { // the backlog, or its exact count, began afterwards
			samples = samples[i+1:]
			break
		}
	}
	if len(samples) == 0 {
		return nil
	}
	last := samples[len(samples)-1]
	peak := slices.MaxFunc(samples, func(a, b backlogSample) int { return a.events[subscription] - b.events[subscription] })
	if last.at.Sub(peak.at) < minBacklogPeriod { // it is still rising, or has just turned
		peak = samples[0]
	}
	period := last.at.Sub(peak.at)
	if period < minBacklogPeriod {
		return nil
	}
	return new(float64(peak.events[subscription]-last.events[subscription]) / period.Minutes())
}
