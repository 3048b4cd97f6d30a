package command

import "jetmesh/internal/engine/meshtype"

// Replays tallies the commands by their [Command].DecisionID.
func (v *View) Replays() (map[string]*meshtype.Replays, meshtype.Freshness) {
	l := v.rlockSorted()
	defer v.mu.RUnlock()
	jobs := map[string]*meshtype.Replays{}
	for _, c := range l.order {
		if c.DecisionID == "" {
			continue
		}
		job := jobs[c.DecisionID]
		if job == nil {
			job = &meshtype.Replays{}
			jobs[c.DecisionID] = job
		}
		job.Seen++
		switch {
		case c.Status == StatusFailed && !c.Marked:
			job.Failed = append(job.Failed, c.ID)
		case c.Status == StatusPending, c.Status == StatusRunning:
			job.Pending++
		}
	}
	return jobs, v.freshness()
}
