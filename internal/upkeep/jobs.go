package upkeep

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
)

// These are the keys of the lists of unfinished bulk jobs in the bucket mesh-admin. An admin server claims jobs only
// from the lists that its release knows, so a job that servers of a past release would run wrongly needs a new list.
const (
	FirstJobList  = "jobs"
	SecondJobList = "batches"
	JobList       = "outbox-jobs"
	EraseJobList  = "erase-jobs"
)

// MaxRunningJobs is the maximum number of running jobs per outbox.
const MaxRunningJobs = 2

// JobStalledAfter is how long a job may make no progress: three leases, which is enough for a takeover. After that,
// doctor reports the job, and a cancel no longer waits for the job's holder.
const JobStalledAfter = 30 * time.Second

// JobLists returns the keys of all job lists, in the order in which their jobs run.
func JobLists() []string { return []string{FirstJobList, SecondJobList, JobList, EraseJobList} }

// JobKey returns the key of a job's document.
func JobKey(id string) string { return "job." + id }

// A StalledJob is an unfinished job that makes no progress, though it is not paused and not waiting for its turn.
type StalledJob struct {
	ID, Kind   string
	Outbox     string // id of the job's outbox; "" if the job names none
	OutboxName string
	StalledFor time.Duration
	Held       bool // an admin server holds the job, but its steps keep failing
}

// jobState is the part of a job's document that shows progress. Package admin writes it.
type jobState struct {
	ID, Kind, Outbox, OutboxName, Holder string
	Paused                               bool
	UpdatedAt, FinishedAt, FailingSince  time.Time
}

// StalledJobs lists the jobs that have made no progress for longer than after. It needs the admin role.
func StalledJobs(ctx context.Context, m *mesh.Mesh, after time.Duration) (stalled []StalledJob, err error) {
	bucket := kv.Open(m.JetStream(), m.Names.AdminBucket())
	if _, err := m.Open(ctx, bucket.Stream); err != nil { // synchronizes m.Now with the server's clock
		return nil, err
	}
	jobs, err := unfinishedJobs(ctx, bucket)
	if err != nil {
		return nil, err
	}
	now := m.Now()
	running := slices.DeleteFunc(slices.Clone(jobs), func(j jobState) bool { return j.Holder == "" || now.Sub(j.UpdatedAt) > after })
	for _, j := range jobs {
		s := StalledJob{ID: j.ID, Kind: j.Kind, Outbox: j.Outbox, OutboxName: j.OutboxName, StalledFor: now.Sub(j.UpdatedAt)}
		s.Held = j.Holder != "" && s.StalledFor <= after && !j.FailingSince.IsZero()
		if s.Held {
			s.StalledFor = now.Sub(j.FailingSince)
		}
		if !j.Paused && s.StalledFor > after && (s.Held || !j.waitsBehind(running)) {
			stalled = append(stalled, s)
		}
	}
	return stalled, nil
}

func (j jobState) waitsBehind(running []jobState) bool {
	ahead := 0
	for _, r := range running {
		if r.Outbox == j.Outbox || r.Outbox == "" || j.Outbox == "" {
			ahead++
		}
	}
	return ahead >= MaxRunningJobs
}

func unfinishedJobs(ctx context.Context, bucket *kv.Bucket) (jobs []jobState, err error) {
	for _, key := range JobLists() {
		var list []struct{ ID, Outbox string }
		if _, _, err := bucket.Load(ctx, key, &list); err != nil {
			return nil, err
		}
		for _, entry := range list {
			j := jobState{Outbox: entry.Outbox} // a job's document may lack this field
			_, found, err := bucket.Load(ctx, JobKey(entry.ID), &j)
			if err != nil {
				return nil, err
			}
			if found && j.FinishedAt.IsZero() {
				jobs = append(jobs, j)
			}
		}
	}
	return jobs, nil
}
