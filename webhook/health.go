package webhook

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// An endpoint is stored as failing after failingAfter failures in a row, but not within calmFor after it
// recovered: an endpoint that fails half of its requests would change its state all the time.
const failingAfter, calmFor = 3, 10 * time.Second

// An endpoint that refuses maxRefused new events in a row is stored as failing too: it probably cannot verify the signature.
const maxRefused = 10

// rememberAfter is how long an endpoint with fewer failures fails before that is stored.
var rememberAfter = time.Minute

// maxFailureGap is the longest wait before a retry. A longer time between two failures is time without requests.
const maxFailureGap = mostRetryAfter

// note updates the endpoint's state from an attempt.
func (l *lane) note(ctx context.Context, a *Attempt, err error) {
	if errors.Is(err, errCutOff) {
		return
	}
	l.notePace(ctx, a)
	switch failed, _ := errors.AsType[*attemptError](a.Err); {
	case a.Err == nil, failed != nil && failed.verdict:
		l.noteSuccess(ctx)
	case failed == nil || !failed.event:
		l.noteFailure(ctx, a)
	}
}

// notePace records how fast the endpoint answers, and a pause that it asks for.
func (l *lane) notePace(ctx context.Context, a *Attempt) {
	l.mu.Lock()
	l.pace, l.answered = (7*l.pace+a.Duration/time.Duration(cap(l.slots)))/8, time.Now()
	if until := time.Now().Add(a.retryAfter); a.retryAfter > 0 && until.After(l.quiet) {
		l.quiet = until
	}
	pausedUntil := l.state.PausedUntil
	l.mu.Unlock()
	if until := l.now().Add(a.retryAfter).UTC(); a.retryAfter > time.Second && until.Sub(pausedUntil) > time.Second {
		l.change(ctx, func(st *State) bool {
			longer := !st.Disabled && until.Sub(st.PausedUntil) > time.Second
			if longer {
				st.PausedUntil = until
			}
			return longer
		})
	}
}

func (l *lane) noteSuccess(ctx context.Context) {
	l.mu.Lock()
	l.failing, l.failures, l.refused, l.worked = time.Time{}, 0, 0, time.Now()
	worked, stored := l.worked, !l.state.FailingSince.IsZero()
	l.mu.Unlock()
	if stored {
		l.change(ctx, func(st *State) bool { return st.succeed(worked) })
	}
}

func (l *lane) noteFailure(ctx context.Context, a *Attempt) {
	l.mu.Lock()
	if l.failing.IsZero() || time.Since(l.failed) > maxFailureGap {
		l.failing = time.Now() // never before the success
	}
	l.failures, l.failed = l.failures+1, time.Now()
	failing, worked, state := l.failing, l.worked, l.state
	often := l.failures >= failingAfter && time.Since(state.WorkedAt) > calmFor
	l.mu.Unlock()
	switch known := state.failsSince(worked); {
	case coded(a.Err, CodeGone) && l.shared == nil: // of a host that events name, one URL may be gone and the next not
		began := l.now().Add(-time.Since(a.StartedAt))
		l.disable(ctx, "it answered 410 Gone", func(st *State) bool { return began.After(st.ChangedAt) }) // else somebody has enabled it since
	case !known && (often || time.Since(failing) >= rememberAfter):
		l.storeFailing(ctx, a, failing, worked)
	case known && l.expired(&state):
		l.disable(ctx, "nothing but failures since "+state.FailingSince.Format(time.RFC3339), l.expired)
	case known && l.count(&state): // tried on the copy, to spare a read
		l.change(ctx, l.count)
	}
}

// noteRefusal counts the events that are refused at their first attempt. It takes an event's result, not a request's, so that a halved
// batch counts once for each bad event. Refusals add no time towards disabling the endpoint.
func (l *lane) noteRefusal(ctx context.Context, a *Attempt) {
	if failed, _ := errors.AsType[*attemptError](a.Err); a.Number > 1 || failed == nil || !failed.event || failed.verdict {
		return
	}
	l.mu.Lock()
	if l.refused++; l.refused == 1 {
		l.refusing = time.Now()
	}
	refused, refusing, worked, state := l.refused, l.refusing, l.worked, l.state
	l.mu.Unlock()
	if refused >= maxRefused && !state.failsSince(worked) && time.Since(state.WorkedAt) > calmFor {
		l.storeFailing(ctx, a, refusing, worked)
	}
}

func (l *lane) storeFailing(ctx context.Context, a *Attempt, since, worked time.Time) {
	news := false
	if l.change(ctx, func(st *State) bool { news = st.fail(since, worked); return news }) && news {
		l.log.Warn().Err(a.Err).Msg("webhook endpoint fails every request")
	}
}

// countStep is the most that one failure adds to State.FailedFor, so that no idle time disables an endpoint.
func (l *lane) countStep() time.Duration { return min(l.disableAfter/10, maxFailureGap) }

// uncounted is the time that a failure now adds to st.FailedFor; 0 for an endpoint that works or is never disabled.
func (l *lane) uncounted(st *State) time.Duration {
	if st.FailingSince.IsZero() {
		return 0
	}
	return max(min(time.Since(cmp.Or(st.CountedAt, st.FailingSince)), l.countStep()), 0)
}

// count adds a failure to st.FailedFor, unless that adds too little to be worth a write.
func (l *lane) count(st *State) bool {
	more := l.uncounted(st)
	if more == 0 || more < l.countStep()/4 {
		return false
	}
	st.FailedFor, st.CountedAt = st.FailedFor+more, time.Now().UTC()
	return true
}

func (l *lane) expired(st *State) bool {
	return l.disableAfter > 0 && st.FailedFor+l.uncounted(st) >= l.disableAfter
}

// disable keeps back the endpoint's events from now on, if still holds of its state.
func (l *lane) disable(ctx context.Context, reason string, still func(*State) bool) {
	ours := false
	stored := l.change(ctx, func(st *State) bool {
		if ours = !st.Disabled && still(st); ours {
			*st = State{Disabled: true, Reason: reason, ChangedBy: ChangedBySelf, ChangedAt: l.now().UTC()}
		}
		return ours
	})
	if stored && ours { // of those that meet, one says so
		l.log.Warn().Str("reason", reason).Msg("webhook endpoint is disabled, its events wait")
	}
}
