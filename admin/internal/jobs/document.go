package jobs

import (
	"fmt"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/erase"
	"jetmesh/internal/upkeep"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A Job holds a bulk action's settings and progress. It is stored under job.<id>.
type Job struct {
	ID            string    `json:"id"`
	Kind          string    `json:"kind"`
	State         string    `json:"state"`
	Outbox        string    `json:"outbox,omitempty"` // id of the job's outbox; "" if the job needs no database, or is in a legacy list and not claimed yet
	OutboxName    string    `json:"outboxName,omitempty"`
	By            string    `json:"by,omitempty"`
	TokenID       string    `json:"tokenId,omitempty"` // the creator's OwnerID; revoking a token cancels its jobs
	Tenant        string    `json:"tenant,omitempty"`  // the tenant of the token that started the job
	Reason        string    `json:"reason,omitempty"`
	Selection     string    `json:"selection,omitempty"` // the job's filter, described in words
	ResetRetries  bool      `json:"resetRetries,omitempty"`
	ErrorCode     string    `json:"errorCode,omitempty"` // the error code to record on targets that the job marks failed
	ErrorMessage  string    `json:"errorMessage,omitempty"`
	PerSecond     int       `json:"perSecond,omitempty"`
	Ready         bool      `json:"ready,omitempty"` // true once all of the job's targets are stored
	Canceled      bool      `json:"cancelled,omitempty"`
	Paused        bool      `json:"paused,omitempty"`
	Total         int       `json:"total"`
	Chunks        int       `json:"chunks"`
	Next          int       `json:"next"` // index of the next chunk to process
	Done          int       `json:"done"` // targets done in the chunks before Next
	Replayed      int       `json:"replayed"`
	Refused       int       `json:"refused"`
	Handled       int       `json:"handled,omitempty"`       // among Refused: targets of a replay that were handled before their turn
	RefusedIn     []int     `json:"refusedIn,omitempty"`     // indexes of the chunks that hold the first MaxRefusals refusals
	Partly        int       `json:"partly,omitempty"`        // targets done in the current chunk
	PartlyRefused int       `json:"partlyRefused,omitempty"` // refusals among Partly
	PartlyHandled int       `json:"partlyHandled,omitempty"` // the same as Handled, among PartlyRefused
	Interrupted   bool      `json:"interrupted,omitempty"`   // a holder died in the current chunk, so Partly may lack its last steps
	Holder        string    `json:"holder,omitempty"`
	CreatedAt     time.Time `json:"createdAt"`
	UpdatedAt     time.Time `json:"updatedAt"`
	FinishedAt    time.Time `json:"finishedAt,omitzero"`
	FailingSince  time.Time `json:"failingSince,omitzero"` // since when the current step has been failing

	Erasure *client.Erasure `json:"erasure,omitempty"` // what an erasure erases, and in the end its report
	Cutoff  *erase.Cutoff   `json:"cutoff,omitempty"`  // limits the work that an erasure may skip

	// Subscribers is the scope of the permission with which the job was started. Without it, the rest of the team does not
	// see the job.
	Subscribers []string `json:"subscribers,omitempty"`

	// Period is set in a webhook replay.
	Period *Period `json:"period,omitempty"`
}

// Finished reports whether the job has ended, by running to its end or by being cancelled.
func (j *Job) Finished() bool { return !j.FinishedAt.IsZero() }

// held reports whether a live process runs the job.
func (j *Job) held(now time.Time) bool {
	return j.Holder != "" && now.Sub(j.UpdatedAt) < upkeep.JobStalledAfter
}

// Stopping reports whether the job is paused or cancelled, but may still be in its last step.
func (j *Job) Stopping(now time.Time) bool {
	return (j.Paused || j.Canceled) && !j.Finished() && j.held(now)
}

// Counts returns the job's counts, including the current chunk.
func (j *Job) Counts() (done, replayed, refused int) {
	return j.Done + j.Partly, j.Replayed + j.Partly - j.PartlyRefused, j.Refused + j.PartlyRefused
}

// AlreadyHandled counts the refused targets that needed no replay, including those of the current chunk.
func (j *Job) AlreadyHandled() int { return j.Handled + j.PartlyHandled }

// needsNoReplay reports whether a target that was refused in this status has reached the job's goal by itself. A replay
// to a webhook endpoint also resends handled events.
func (j *Job) needsNoReplay(status string) bool {
	handled := status == outbox.StatusDispatched || status == command.StatusSucceeded
	return handled && j.IsReplay() && j.Kind != string(client.ReplayWebhooks)
}

// notePart records the progress in the current chunk. A new holder starts the chunk again, so the higher count stands.
func (j *Job) notePart(c *Chunk) {
	if c.Done < j.Partly {
		return
	}
	j.Partly = c.Done
	j.PartlyRefused, j.PartlyHandled = 0, 0
	for _, r := range c.Refused {
		j.PartlyRefused += len(r.IDs)
		if j.needsNoReplay(r.Status) {
			j.PartlyHandled += len(r.IDs)
		}
	}
}

// endChunk adds the current chunk to the counts, and moves to the next.
func (j *Job) endChunk(c *Chunk) {
	j.notePart(c)
	if j.PartlyRefused > 0 && j.Refused < MaxRefusals {
		j.RefusedIn = append(j.RefusedIn, j.Next)
	}
	j.Done, j.Replayed, j.Refused = j.Counts()
	j.Handled = j.AlreadyHandled()
	j.Partly, j.PartlyRefused, j.PartlyHandled = 0, 0, 0
	j.Interrupted = j.Interrupted && j.Canceled // otherwise every target was counted
	j.Next++
}

// IsReplay reports whether the job delivers its targets again.
func (j *Job) IsReplay() bool { return strings.HasPrefix(j.Kind, "replay-") }

func (j *Job) isErasure() bool { return j.Kind == string(client.EraseAggregate) }

// Result says whether a finished job's targets succeeded or were refused. State only says that the job ran to its end.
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

// A Chunk holds up to ChunkSize targets, and later their results. It is stored under job.<id>.chunk.<n>.
type Chunk struct {
	Targets []Target       `json:"targets,omitempty"`
	Ended   bool           `json:"ended,omitempty"`
	Done    int            `json:"done,omitempty"` // targets that were processed and removed from Targets; a cancelled job may not reach all
	Refused []refusalGroup `json:"refused,omitempty"`
	Skipped []byte         `json:"skipped,omitempty"` // the events that a job has skipped; see [Chunk.noteSkipped]
}

// A Target is an event, dead letter or command that a job acts on, with its state at the time of selection.
type Target struct {
	ID           string `json:"id"`
	Generation   int    `json:"g,omitempty"`
	Status       string `json:"st,omitempty"`
	Seq          uint64 `json:"seq,omitempty"`
	Subscription string `json:"sub,omitempty"`
	Withheld     string `json:"no,omitempty"`      // the permission that the job's token lacks for this target
	Missing      bool   `json:"missing,omitempty"` // it is withheld because it was not found, and might be another team's by its turn
}

// A refusalGroup lists the targets that were refused for the same reason. In Detail, $id stands for a target's id.
type refusalGroup struct {
	Code   string   `json:"code"`
	Status string   `json:"status,omitempty"`
	Detail string   `json:"detail"`
	IDs    []string `json:"ids"`
}

// Key returns the bucket key of a job.
func Key(id string) string { return upkeep.JobKey(id) }

// ChunkKey returns the bucket key of chunk n of a job or preview with the key parent.
func ChunkKey(parent string, n int) string { return fmt.Sprintf("%s.chunk.%d", parent, n) }

// A Selection calls take once for each target, oldest first.
type Selection = func(take func(Target) error) error

// FixedSelection returns a Selection that yields the given targets.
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
