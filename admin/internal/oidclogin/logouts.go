package oidclogin

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const (
	logoutKey     = "logout."
	retryInterval = 2 * time.Second
)

// logouts lists the sessions that ended before they expired, so that a copy of their cookie is refused too.
type logouts struct {
	bucket bucket.Bucket
	log    zerolog.Logger

	mu       sync.Mutex
	ended    map[string]time.Time // when each session expires, by id
	unstored map[string]time.Time // the part of ended that this server has yet to write to NATS
}

func newLogouts(cfg Config) *logouts {
	return &logouts{bucket: bucket.New(cfg.Mesh), log: cfg.Logger, ended: map[string]time.Time{}, unstored: map[string]time.Time{}}
}

func (l *logouts) has(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.ended[id]
	return ok
}

// add ends a session on this server at once, and on the others as soon as NATS answers.
func (l *logouts) add(ctx context.Context, id string, expires time.Time) {
	l.mu.Lock()
	l.ended[id] = expires
	l.unstored[id] = expires
	l.mu.Unlock()
	if err := l.store(ctx, id, expires); err != nil {
		l.log.Warn().Err(err).Msg("a logout waits for NATS; other servers still accept its session")
	}
}

func (l *logouts) store(ctx context.Context, id string, expires time.Time) error {
	if !l.bucket.Mesh.Conn().IsConnected() {
		return nats.ErrDisconnected
	}
	ctx, cancel := context.WithTimeout(ctx, bucket.Timeout)
	defer cancel()
	ttl := max(time.Until(expires), 0) + time.Minute // allows for clock differences between servers
	_, err := l.bucket.Put(ctx, logoutKey+id, []byte(expires.Format(time.RFC3339)), 0, ttl)
	if err != nil && !errors.Is(err, mesh.ErrConflict) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.unstored, id)
	return nil
}

// retry stores the logouts that NATS has missed, and forgets expired sessions.
func (l *logouts) retry(ctx context.Context) {
	expired := func(_ string, expires time.Time) bool { return time.Now().After(expires) }
	for range retry.NowAndEvery(ctx, retryInterval) {
		l.mu.Lock()
		maps.DeleteFunc(l.ended, expired)
		maps.DeleteFunc(l.unstored, expired)
		waiting := maps.Clone(l.unstored)
		l.mu.Unlock()
		for id, expires := range waiting {
			if err := l.store(ctx, id, expires); err != nil {
				l.log.Debug().Err(err).Msg("cannot store a logout; retrying")
			}
		}
	}
}

// follow learns the logouts of other servers.
func (l *logouts) follow(ctx context.Context) {
	l.bucket.Follow(ctx, logoutKey+"*", func(key string, data []byte) {
		if expires, err := time.Parse(time.RFC3339, string(data)); err == nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.ended[strings.TrimPrefix(key, logoutKey)] = expires
		}
	}, streamread.Follower{
		OnBegin:    func() {},
		OnCaughtUp: func(streamread.Moment) {},
		OnError:    func(err error) { l.log.Debug().Err(err).Msg("cannot watch logouts; retrying") }, // the tokens' watch warns
	})
}
