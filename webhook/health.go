package webhook

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// An endpoint is marked as failing after failingThreshold consecutive failures, but not within flapWindow of its last
// recovery. Otherwise an endpoint that fails half of its requests would change state constantly.
const failingThreshold, flapWindow = 3, 10 * time.Second

// maxConsecutiveRefusals is how many new events in a row an endpoint may reject before it is marked as failing. Such an
// endpoint probably cannot verify the signature.
const maxConsecutiveRefusals = 10

// storeFailingAfter is how long an endpoint may fail before it is marked as failing, even below failingThreshold.
var storeFailingAfter = time.Minute

// maxFailureGap is the longest retry delay. A longer time between two failures means that the endpoint was idle.
const maxFailureGap = maxRetryAfter

// recordAttempt updates the endpoint's health from the result of an attempt.
func (l *lane) recordAttempt(ctx context.Context, a *Attempt, err error) {
	if errors.Is(err, errCanceledLocally) {
		return
	}
	l.recordPace(ctx, a)
	switch failed, _ := errors.AsType[*attemptError](a.Err); {
	case a.Err == nil, failed != nil && failed.ownerRejected:
		l.recordSuccess(ctx)
	case failed == nil || !failed.eventFault:
		l.recordFailure(ctx, a)
	}
}

// recordPace updates the moving average of the endpoint's response time, and stores a pause requested by Retry-After.
func (l *lane) recordPace(ctx context.Context, a *Attempt) {
	l.mu.Lock()
	l.pace = (7*l.pace + a.Duration/time.Duration(cap(l.slots))) / 8
	l.lastResponseAt = time.Now()
	if until := time.Now().Add(a.retryAfter); a.retryAfter > 0 && until.After(l.pausedUntil) {
		l.pausedUntil = until
	}
	pausedUntil := l.state.PausedUntil
	l.mu.Unlock()
	if until := l.now().Add(a.retryAfter).UTC(); a.retryAfter > time.Second && until.Sub(pausedUntil) > time.Second {
		l.updateState(ctx, func(st *State) bool {
			longer := !st.Disabled && until.Sub(st.PausedUntil) > time.Second
			if longer {
				st.PausedUntil = until
			}
			return longer
		})
	}
}

func (l *lane) recordSuccess(ctx context.Context) {
	l.mu.Lock()
	l.failingSince = time.Time{}
	l.failures = 0
	l.refusals = 0
	l.lastSuccessAt = time.Now()
	worked, stored := l.lastSuccessAt, !l.state.FailingSince.IsZero()
	l.mu.Unlock()
	if stored {
		l.updateState(ctx, func(st *State) bool { return st.succeed(worked) })
	}
}

func (l *lane) recordFailure(ctx context.Context, a *Attempt) {
	l.mu.Lock()
	if l.failingSince.IsZero() || time.Since(l.lastFailureAt) > maxFailureGap {
		l.failingSince = time.Now() // start now, so that the streak never predates the last success
	}
	l.failures++
	l.lastFailureAt = time.Now()
	failing, worked, state := l.failingSince, l.lastSuccessAt, l.state
	overThreshold := l.failures >= failingThreshold && time.Since(state.WorkedAt) > flapWindow
	l.mu.Unlock()
	switch known := state.failsSince(worked); {
	case hasCode(a.Err, CodeGone) && l.shared == nil: // never disable a host that an event names: one URL may be gone while others work
		began := l.now().Add(-time.Since(a.StartedAt))
		l.disable(ctx, "it answered 410 Gone", func(st *State) bool { return began.After(st.ChangedAt) }) // disable the endpoint unless it was re-enabled since the request began
	case !known && (overThreshold || time.Since(failing) >= storeFailingAfter):
		l.storeFailing(ctx, a, failing, worked)
	case known && l.failedTooLong(&state):
		l.disable(ctx, "nothing but failures since "+state.FailingSince.Format(time.RFC3339), l.failedTooLong)
	case known && l.addFailureTime(&state): // try on the cached state first, to save a read from NATS
		l.updateState(ctx, l.addFailureTime)
	}
}

// recordRefusal counts events that the endpoint rejects on their first attempt. It is called per event rather than per
// request, so that a split batch counts once for each bad event. Refusals do not count toward DisableAfter.
func (l *lane) recordRefusal(ctx context.Context, a *Attempt) {
	if failed, _ := errors.AsType[*attemptError](a.Err); a.Number > 1 || failed == nil || !failed.eventFault || failed.ownerRejected {
		return
	}
	l.mu.Lock()
	l.refusals++
	if l.refusals == 1 {
		l.firstRefusalAt = time.Now()
	}
	refused, refusing, worked, state := l.refusals, l.firstRefusalAt, l.lastSuccessAt, l.state
	l.mu.Unlock()
	if refused >= maxConsecutiveRefusals && !state.failsSince(worked) && time.Since(state.WorkedAt) > flapWindow {
		l.storeFailing(ctx, a, refusing, worked)
	}
}

func (l *lane) storeFailing(ctx context.Context, a *Attempt, since, worked time.Time) {
	changed := false
	if l.updateState(ctx, func(st *State) bool { changed = st.fail(since, worked); return changed }) && changed {
		l.log.Warn().Err(a.Err).Msg("webhook endpoint fails every request")
	}
}

// maxFailureStep caps how much one failure adds to State.FailedFor, so that idle time cannot disable an endpoint.
func (l *lane) maxFailureStep() time.Duration { return min(l.disableAfter/10, maxFailureGap) }

// uncountedFailureTime returns how much a failure now would add to st.FailedFor. It is 0 if the endpoint is healthy or
// can never be disabled.
func (l *lane) uncountedFailureTime(st *State) time.Duration {
	if st.FailingSince.IsZero() {
		return 0
	}
	return max(min(time.Since(cmp.Or(st.CountedAt, st.FailingSince)), l.maxFailureStep()), 0)
}

// addFailureTime adds the uncounted time to st.FailedFor and returns true, unless the time is too short to be worth a
// write.
func (l *lane) addFailureTime(st *State) bool {
	more := l.uncountedFailureTime(st)
	if more == 0 || more < l.maxFailureStep()/4 {
		return false
	}
	st.FailedFor += more
	st.CountedAt = time.Now().UTC()
	return true
}

func (l *lane) failedTooLong(st *State) bool {
	return l.disableAfter > 0 && st.FailedFor+l.uncountedFailureTime(st) >= l.disableAfter
}

// disable disables the endpoint, so that its events wait. It does nothing if the function still returns false for the
// stored state.
func (l *lane) disable(ctx context.Context, reason string, still func(*State) bool) {
	ours := false
	stored := l.updateState(ctx, func(st *State) bool {
		ours = !st.Disabled && still(st)
		if ours {
			st.replace(State{Disabled: true, Reason: reason, ChangedBy: ChangedBySelf, ChangedAt: l.now().UTC()})
		}
		return ours
	})
	if stored && ours { // if several processes race, only the winner logs
		l.log.Warn().Str("reason", reason).Msg("webhook endpoint is disabled, its events wait")
	}
}
