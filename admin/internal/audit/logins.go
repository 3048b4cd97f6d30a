package audit

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/retry"
)

const (
	loginFlushInterval = 2 * time.Second
	loginPollInterval  = 30 * time.Second // how often Postgres is checked for entries that another server left there
	maxMemoryLogins    = 1000
)

// IsSession reports whether an operation is a login or logout. These only set or remove a cookie, so they are allowed
// while the audit log is unavailable.
func IsSession(operation string) bool {
	return operation == "createSession" || operation == "deleteSession"
}

// Logins writes the audit entries of logins and logouts. If NATS fails, an entry is buffered in Postgres, or in memory
// if Postgres fails too.
type Logins struct {
	audit  *Log
	backup *backup.Backup
	log    zerolog.Logger

	mu       sync.Mutex
	inMemory []client.AuditEntry
	nextPoll time.Time // when to check Postgres for buffered entries
}

// NewLogins returns a Logins that buffers entries in copies.
func NewLogins(audit *Log, copies *backup.Backup, log zerolog.Logger) *Logins {
	return &Logins{audit: audit, backup: copies, log: log}
}

// Record writes or buffers an entry. It returns the value for the Jetmesh-Audit header: "" if the entry is in the log,
// "deferred" if it is buffered, and "missing" if it is lost.
func (l *Logins) Record(ctx context.Context, e client.AuditEntry) string {
	err := l.write(ctx, e)
	if err == nil {
		return ""
	}
	l.log.Warn().Err(err).Str("action", e.Action).Str("actor", e.Actor).Str("token", e.TokenId).Str("remote", e.Remote).Str("request_id", e.RequestId).
		Msg("a login or logout waits for the audit log")
	e.Late = true
	data, err := json.Marshal(e)
	if err == nil {
		err = l.backup.HoldAudit(context.WithoutCancel(ctx), e.RequestId, data)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.nextPoll = time.Time{}
	case len(l.inMemory) < maxMemoryLogins:
		l.inMemory = append(l.inMemory, e)
	default:
		return "missing"
	}
	return "deferred"
}

// write publishes an entry with a message id for deduplication, because a slow NATS may store an entry whose request
// timed out.
func (l *Logins) write(ctx context.Context, e client.AuditEntry) error {
	if !l.audit.m.Conn().IsConnected() {
		return ErrUnavailable
	}
	return l.audit.publish(ctx, e, jetstream.WithMsgID(e.RequestId))
}

// Run moves buffered entries to the audit log until ctx ends.
func (l *Logins) Run(ctx context.Context) error {
	for range retry.NowAndEvery(ctx, loginFlushInterval) {
		if !l.audit.m.Conn().IsConnected() {
			continue
		}
		if err := l.flush(ctx); err != nil && ctx.Err() == nil {
			l.log.Debug().Err(err).Msg("cannot move waiting logins to the audit log")
		}
	}
	return nil
}

func (l *Logins) flush(ctx context.Context) error {
	l.mu.Lock()
	waiting := l.inMemory // safe to read without the lock, because other goroutines only append
	l.mu.Unlock()
	for _, e := range waiting {
		if err := l.write(ctx, e); err != nil {
			return err
		}
		l.mu.Lock()
		l.inMemory = l.inMemory[1:]
		l.mu.Unlock()
	}
	l.mu.Lock()
	due := time.Now().After(l.nextPoll)
	if due {
		l.nextPoll = time.Now().Add(loginPollInterval)
	}
	l.mu.Unlock()
	if !due {
		return nil
	}
	return l.backup.ReleaseAudit(ctx, func(data []byte) error {
		var e client.AuditEntry
		if json.Unmarshal(data, &e) != nil {
			return nil // drop a corrupt entry, so that it does not block the others
		}
		err := l.write(ctx, e)
		if err != nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.nextPoll = time.Time{}
		}
		return err
	})
}
