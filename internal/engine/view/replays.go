package view

import (
	"slices"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// Replays tallies the records by their [meshtype.Record].DecisionID.
func (v *View) Replays() (map[string]*meshtype.Replays, meshtype.Freshness) {
	v.mu.Lock()
	defer v.mu.Unlock()
	jobs := map[string]*meshtype.Replays{}
	for key, r := range v.mirror.Data().records {
		if r.DecisionID == "" {
			continue
		}
		job := jobs[r.DecisionID]
		if job == nil {
			job = &meshtype.Replays{}
			jobs[r.DecisionID] = job
		}
		job.Seen++
		switch {
		case failedSinceDecision(&r.Record):
			job.Failed = append(job.Failed, key)
		case r.Status == meshtype.RecordReplaying:
			job.Pending++
		}
	}
	return jobs, v.freshness()
}

// failedSinceDecision is failedAgain, but stays true when a later retry succeeds.
func failedSinceDecision(r *meshtype.Record) bool {
	return failedAgain(r) || r.DecisionID != "" &&
		slices.ContainsFunc(r.Attempts, func(a mesh.Attempt) bool { return a.Generation == r.Generation && a.ErrorCode != "" })
}

// failedAgain reports whether the event has failed since a job replayed it, and has had no operator decision since.
func failedAgain(r *meshtype.Record) bool {
	return r.DecisionID != "" && r.Status == meshtype.RecordFailed && !r.Marked
}
