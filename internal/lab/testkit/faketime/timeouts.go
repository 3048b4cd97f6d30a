package faketime

import (
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgproto3"
)

// timeouts enforces a session's timeouts on fake time.
type timeouts struct {
	forSession, current limits
	statement           statement
	readySince          time.Time // the end of the last request
}

// limits are zero if they are off.
type limits struct{ lock, statement, idle time.Duration }

// A statement takes time only while it waits for a lock or sleeps.
type statement struct {
	since       time.Time // the start of its first wait
	sleepsUntil time.Time
	lockWait    string // identifies its latest wait for a lock
	lockSince   time.Time
	canceled    bool    // that wait is about to end
	expired     *expiry // why it was canceled
}

type expiry struct{ code, message string }

var (
	lockTimeout      = &expiry{pgerrcode.LockNotAvailable, "canceling statement due to lock timeout"}
	statementTimeout = &expiry{pgerrcode.QueryCanceled, "canceling statement due to statement timeout"}
)

// waitUntil takes what [database.lockWait] says about a silent backend, and returns until when time may pass. It
// returns zero if it is Postgres's turn. If a timeout is over, the caller must cancel the statement.
func (t *timeouts) waitUntil(lockWait string, deadlocked bool) (until time.Time, cancel bool) {
	s, now := &t.statement, time.Now()
	if lockWait != s.lockWait {
		s.lockWait = lockWait
		s.lockSince = now
		s.canceled = false
	}
	locked := lockWait != "" && !s.canceled
	switch {
	case locked && deadlocked && now.Sub(s.lockSince) >= deadlockTimeout:
		return time.Time{}, false // Postgres chooses the victim, within a real second
	case locked:
		until = now.Add(pollInterval)
	case now.Before(s.sleepsUntil):
		until = s.sleepsUntil
	default:
		return time.Time{}, false
	}
	if s.since.IsZero() {
		s.since = now
	}
	var first *expiry
	if end := s.lockSince.Add(t.current.lock); locked && t.current.lock > 0 && !end.After(until) {
		until = end
		first = lockTimeout
	}
	if end := s.since.Add(t.current.statement); t.current.statement > 0 && !end.After(until) {
		until = end
		first = statementTimeout
	}
	if until.After(now) {
		return until, false
	}
	s.canceled = true
	s.expired = first
	s.sleepsUntil = time.Time{}
	return time.Time{}, true
}

// explain turns the error of a canceled statement into that of its timeout.
func (t *timeouts) explain(message []byte) []byte {
	var failure pgproto3.ErrorResponse
	why := t.statement.expired
	if why == nil || failure.Decode(message[5:]) != nil || failure.Code != pgerrcode.QueryCanceled {
		return message
	}
	failure.Code, failure.Message = why.code, why.message
	explained, _ := failure.Encode(nil) // fails only above 1 GB
	return explained
}
