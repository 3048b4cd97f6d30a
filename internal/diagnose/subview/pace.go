package subview

import (
	"math"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/natsx/roster"
)

// PaceOf sums up the load that a subscription's processes report. It returns nil if none runs, or if one reports no
// load, as for webhooks.
func PaceOf(subscription string, processes []roster.Process, now time.Time) *client.Pace {
	var pace *client.Pace
	var busy float64
	var runs, limit int
	var runTime time.Duration
	for i := range processes {
		info := processes[i].Subscription(subscription)
		if info == nil || now.Sub(processes[i].SeenAt) > roster.GoneAfter {
			continue
		}
		load := info.Load
		if load == nil {
			return nil
		}
		if pace == nil {
			pace = &client.Pace{}
		}
		pace.Slots += load.Slots
		pace.PerMinute += load.PerMinute
		if holders := info.ConnectionHolders; len(holders) > 0 {
			pace.ConnectionHolders = holders.String() + " in process " + processes[i].Instance
		}
		busy += load.Busy
		runs += load.Runs
		runTime += time.Duration(load.Runs) * load.RunTime
		limit = info.LimitConcurrency
	}
	if pace == nil {
		return nil
	}
	if limit > 0 {
		pace.Slots = min(pace.Slots, limit)
	}
	pace.Busy = min(int(math.Round(busy)), pace.Slots)
	pace.RunSeconds = runTime.Seconds() / float64(max(runs, 1))
	return pace
}

// The values of a pace's Trend.
const (
	Falling    = "falling"
	NotFalling = "not-falling"
)

// minFall is the share of the handled events by which a backlog must fall. Less is noise.
const minFall = 0.05

// Estimate says when a subscription will have caught up. fall is by how many events its backlog falls in a minute, or nil
// if that is not known yet. The estimate then presumes that no more events arrive.
func Estimate(sub *client.Subscription, fall *float64) {
	pace := sub.Pace
	if pace == nil {
		return
	}
	if sub.Health != nil && sub.Health.Waiting <= pace.Busy { // a process whose slots are full cannot know that
		pace.ConnectionHolders = ""
	}
	pace.Trend = ""
	pace.CatchUpSeconds = 0
	backlog := Backlog(sub.States)
	if backlog <= pace.Slots || sub.Paused {
		return
	}
	perMinute := float64(pace.PerMinute)
	switch {
	case perMinute == 0 && pace.RunSeconds > 0, fall != nil && *fall <= minFall*perMinute:
		pace.Trend = NotFalling
		return
	case fall != nil:
		pace.Trend = Falling
		perMinute = min(perMinute, *fall) // events that fail leave the backlog too
	}
	stalled := sub.Health != nil && sub.Health.State == subhealth.Stalled // the rate is from before the stall
	if perMinute > 0 && !stalled {
		pace.CatchUpSeconds = int(math.Ceil(60 * float64(backlog) / perMinute))
	}
}

// Backlog counts the events that have not run yet.
func Backlog(c *client.EventCounts) int {
	if c == nil {
		return 0
	}
	return c.Waiting + c.WithoutCopy
}
