package backup

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/jsx/streamread"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Config of a [Backup].
type Config struct {
	DB     DB
	Schema outbox.Schema
	Mesh   *mesh.Mesh // on a connection of the admin role
	Key    string     // 32 random bytes in base64, by which secrets are encrypted; default: none, and secrets are not copied
	Logger zerolog.Logger
}

// A Backup copies documents to Postgres and restores them. Methods are safe for concurrent use if the DB is. The copying methods do
// nothing on a nil Backup.
type Backup struct {
	cfg  Config
	key  *key
	bad  atomic.Bool // Postgres took no copy the last time
	told sync.Once   // that another key was in use
}

// New returns a [mesh.FieldError] for an invalid key. It starts nothing.
func New(cfg Config) (*Backup, error) {
	k, err := parseKey(cfg.Key)
	if err != nil {
		return nil, err
	}
	return &Backup{cfg: cfg, key: k}, nil
}

const (
	saveTimeout = 2 * time.Second
	every       = 10 * time.Minute // between comparisons, if no document changes
	again       = 10 * time.Second // after a fault
	settle      = time.Second      // in which further documents may change
	restFactor  = 20               // comparisons take 5 % of the time at most
)

// Save copies one document, during the request that changed it. It returns no error: after a failure [Backup.Run] copies the
// document later.
func (b *Backup) Save(ctx context.Context, k *Kind, id string) {
	if b == nil || b.bad.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	if err := b.copy(ctx, k, k.prefix+id); err != nil {
		b.cfg.Logger.Debug().Err(err).Msg("cannot copy a document to Postgres; retrying later")
	}
}

// Revoke stores the document of a token that is being revoked, before NATS has it.
func (b *Backup) Revoke(ctx context.Context, id string, document []byte) error {
	if b == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	r, err := b.newRow(Token, Token.prefix+id, document, 0, 0)
	if err != nil {
		return err
	}
	return b.store(ctx, r)
}

// Run compares the copies with NATS at the start, after any change, and periodically, until ctx ends. It waits out server outages.
func (b *Backup) Run(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	tell := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	var following sync.WaitGroup
	defer following.Wait()
	for _, k := range kinds {
		documents := k.documents(b.cfg.Mesh)
		source := streamread.Source{JS: b.cfg.Mesh.JetStream(), Stream: documents.Stream(), Subject: documents.Subject(k.prefix + ">"), HeadersOnly: true}
		following.Go(func() {
			source.Follow(ctx, streamread.Follower{Begin: tell, Take: func(*streamread.Message) { tell() }})
		})
	}
	lost := 0
	for ctx.Err() == nil {
		began, wait := time.Now(), every
		n, err := b.compareAll(ctx)
		if err != nil {
			wait = again
		} else {
			if n > 0 && lost == 0 {
				b.cfg.Logger.Warn().Int("documents", n).Msg("NATS has lost tokens, rules or webhook endpoints: run jetmesh topology restore")
			}
			lost = n
		}
		pause(ctx, nil, max(settle, restFactor*time.Since(began)))
		pause(ctx, changed, wait)
	}
	return nil
}

// pause ends early when something has changed.
func pause(ctx context.Context, changed <-chan struct{}, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-changed:
	case <-timer.C:
	}
}

// compareAll says once that Postgres takes no copies, until it does again. Faults of NATS others tell.
func (b *Backup) compareAll(ctx context.Context) (lost int, err error) {
	var errs []error
	for _, k := range kinds {
		n, err := b.compare(ctx, k)
		lost += n
		errs = append(errs, err)
	}
	err = errors.Join(errs...)
	bad := errors.Is(err, errDatabase)
	if ctx.Err() != nil {
		return lost, err
	}
	if was := b.bad.Swap(bad); bad && !was {
		logging.Retry(b.cfg.Logger, err).Msg("cannot copy tokens, rules and webhook endpoints to Postgres; retrying")
	} else if err != nil {
		b.cfg.Logger.Debug().Err(err).Msg("compare the copies in Postgres with NATS")
	}
	return lost, err
}
