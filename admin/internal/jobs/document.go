package jobs

import (
	"fmt"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/upkeep"
)

// A Job is the document under job.<id>.
type Job struct {
	ID           string    `json:"id"`
	Kind         string    `json:"kind"`
	State        string    `json:"state"`
	Outbox       string    `json:"outbox,omitempty"` // see OutboxID; "": the job needs no database, or is of an earlier release
	OutboxName   string    `json:"outboxName,omitempty"`
	By           string    `json:"by,omitempty"`
	TokenID      string    `json:"tokenId,omitempty"` // that asked for it: the job ends when it is revoked
	Tenant       string    `json:"tenant,omitempty"`  // of that token
	Reason       string    `json:"reason,omitempty"`
	Selection    string    `json:"selection,omitempty"` // its filter in words
	ResetRetries bool      `json:"resetRetries,omitempty"`
	ErrorCode    string    `json:"errorCode,omitempty"` // for targets that the job marks failed
	ErrorMessage string    `json:"errorMessage,omitempty"`
	PerSecond    int       `json:"perSecond,omitempty"`
	Ready        bool      `json:"ready,omitempty"` // its set is complete
	Canceled     bool      `json:"cancelled,omitempty"`
	Paused       bool      `json:"paused,omitempty"`
	CanPause     bool      `json:"canPause,omitempty"` // jobs of the first release cannot
	Total        int       `json:"total"`
	Chunks       int       `json:"chunks"`
	Next         int       `json:"next"` // chunk
	Done         int       `json:"done"` // in the chunks before
	Replayed     int       `json:"replayed"`
	Refused      int       `json:"refused"`
	RefusedIn    []int     `json:"refusedIn,omitempty"` // chunks, as many as an answer needs
	Partly       int       `json:"partly,omitempty"`    // targets done in the current chunk
	Holder       string    `json:"holder,omitempty"`
	CreatedAt    time.Time `json:"createdAt"`
	UpdatedAt    time.Time `json:"updatedAt"`
	FinishedAt   time.Time `json:"finishedAt,omitzero"`
	FailingSince time.Time `json:"failingSince,omitzero"` // of the step that its holder retries
}

func (j *Job) Finished() bool { return !j.FinishedAt.IsZero() }

func (j *Job) IsReplay() bool { return strings.HasPrefix(j.Kind, "replay-") }

// Result says what a finished job has achieved. Its state only says that it ran to its end.
func (j *Job) Result() client.JobResult {
	switch {
	case !j.Finished():
		return ""
	case j.State == StateCanceled:
		return client.JobResultCancelled
	case j.Refused == 0:
		return client.JobResultComplete
	case j.Replayed == 0:
		return client.JobResultRefused
	}
	return client.JobResultPartial
}

// A Chunk is the document under job.<id>.chunk.<n>.
type Chunk struct {
	Targets []Target       `json:"targets,omitempty"`
	Ended   bool           `json:"ended,omitempty"`
	Done    int            `json:"done,omitempty"` // fewer than there were, in a job that was cancelled; before its end, those that are no targets any more
	Refused []refusalGroup `json:"refused,omitempty"`
}

// A Target is an event, a dead letter or a command of a job, as it stood when it was chosen.
type Target struct {
	ID           string `json:"id"`
	Generation   int    `json:"g,omitempty"`
	Status       string `json:"st,omitempty"`
	Seq          uint64 `json:"seq,omitempty"`
	Subscription string `json:"sub,omitempty"`
	Withheld     string `json:"no,omitempty"` // the permission that the job's token lacks for it
}

// A refusalGroup is a reason and the targets refused for it. In the detail, $id stands for a target's id.
type refusalGroup struct {
	Code   string   `json:"code"`
	Status string   `json:"status,omitempty"`
	Detail string   `json:"detail"`
	IDs    []string `json:"ids"`
}

func Key(id string) string { return upkeep.JobKey(id) }

func ChunkKey(under string, n int) string { return fmt.Sprintf("%s.chunk.%d", under, n) }

// A Selection yields targets, the oldest first and each once.
type Selection = func(take func(Target) error) error

// FixedSelection is a selection that was made already.
func FixedSelection(targets []Target) Selection {
	return func(take func(Target) error) error {
		for _, t := range targets {
			if err := take(t); err != nil {
				return err
			}
		}
		return nil
	}
}
