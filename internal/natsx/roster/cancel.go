package roster

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/retry"
)

// CancelPollInterval is how often a process that reports runs reads its cancellations.
const CancelPollInterval = 2 * time.Second

// A CancelResult is a process's answer to a [Cancellation]. The admin API passes it on.
type CancelResult string

// The results. Only the first two can change.
const (
	Unanswered CancelResult = "unanswered" // the process has not read the request
	RunsOn     CancelResult = "running"    // the handler's context has ended, but the handler has not returned
	Stopped    CancelResult = "stopped"    // the handler has returned an error
	Failed     CancelResult = "failed"     // likewise, but after its Timeout or its own commit, so the attempt counts
	Succeeded  CancelResult = "succeeded"  // the handler has returned nil
	EndedFirst CancelResult = "ended"      // the run had ended before the process read the request
)

// A Cancellation asks a process to end the context of one run. Its start keeps it from hitting the event's next run.
type Cancellation struct {
	Subscription string       `json:"subscription"`
	EventID      string       `json:"eventId"`
	Since        time.Time    `json:"since"`
	AskedAt      time.Time    `json:"askedAt"`
	Result       CancelResult `json:"result"`
}

// IsOf reports whether c is about the run.
func (c *Cancellation) IsOf(run Run) bool {
	return c.Subscription == run.Subscription && c.EventID == run.EventID && c.Since.Equal(run.Since)
}

// Cancel asks the run's process to end the handler's context. It waits until the handler has returned, or for wait. An
// unanswered request stays valid. token is the process's instance as a token of a key.
func Cancel(ctx context.Context, bucket *kv.Bucket, token string, run Run, now time.Time, wait time.Duration) (CancelResult, error) {
	key := floors.Cancel.Key(token)
	isAsked := func(c Cancellation) bool { return c.IsOf(run) }
	list, err := kv.Change(ctx, bucket, key, func(list *[]Cancellation, _ bool) bool {
		*list = slices.DeleteFunc(*list, func(c Cancellation) bool { return now.Sub(c.AskedAt) > StaleAfter })
		if !slices.ContainsFunc(*list, isAsked) {
			*list = append(*list, Cancellation{run.Subscription, run.EventID, run.Since, now.UTC(), Unanswered})
		}
		return true
	})
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for result := Unanswered; ; {
		if i := slices.IndexFunc(list, isAsked); i >= 0 {
			result = list[i].Result
		}
		if result != Unanswered && result != RunsOn || retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return result, nil
		}
		list = nil
		_, _, _ = bucket.Load(ctx, key, &list) // the request is stored, so a failed read changes nothing
	}
}

// deleteOldCancellations removes the lists that killed processes have left.
func deleteOldCancellations(ctx context.Context, bucket *kv.Bucket, now time.Time) error {
	all, err := kv.Under[[]Cancellation](ctx, bucket, string(floors.Cancel))
	if err != nil {
		return err
	}
	isRecent := func(list []Cancellation) bool {
		return slices.ContainsFunc(list, func(c Cancellation) bool { return now.Sub(c.AskedAt) <= StaleAfter })
	}
	for token := range all {
		if err := kv.DeleteUnless(ctx, bucket, floors.Cancel.Key(token), isRecent); err != nil {
			return err
		}
	}
	return nil
}
