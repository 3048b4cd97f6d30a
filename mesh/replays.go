package mesh

import "slices"

// Replays is the present state of the events or commands whose latest decision came from one job.
type Replays struct {
	Seen    int
	Pending int      // of Seen: no outcome yet
	Failed  []string // those that have failed since: <subscription>.<event id>, or a command's id
}

// Replays tallies the records by their [Record].DecisionID.
func (v *View) Replays() (map[string]*Replays, Freshness) {
	v.mu.Lock()
	defer v.mu.Unlock()
	jobs := map[string]*Replays{}
	for key, r := range v.records {
		if r.DecisionID == "" {
			continue
		}
		job := jobs[r.DecisionID]
		if job == nil {
			job = &Replays{}
			jobs[r.DecisionID] = job
		}
		job.Seen++
		switch {
		case failedSinceDecision(&r.Record):
			job.Failed = append(job.Failed, key)
		case r.Status == RecordReplaying:
			job.Pending++
		}
	}
	return jobs, v.freshness()
}

// failedSinceDecision is failedAgain, but stays true when a later retry succeeds.
func failedSinceDecision(r *Record) bool {
	return failedAgain(r) || r.DecisionID != "" &&
		slices.ContainsFunc(r.Attempts, func(a Attempt) bool { return a.Generation == r.Generation && a.ErrorCode != "" })
}
