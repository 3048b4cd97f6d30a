package backup

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Config configures a [Backup].
type Config struct {
	DB     DB
	Schema outbox.Schema
	Mesh   *mesh.Mesh // the mesh's NATS connection needs the admin role
	Key    string     // encrypts secrets: 32 random bytes in base64; if empty, secrets are not backed up
	Logger zerolog.Logger
	Slog   *slog.Logger // receives the log in place of Logger; set only one
}

// A Backup copies documents to Postgres and restores them. It is safe for concurrent use if the DB is. Save, Revoke and
// Lost do nothing on a nil Backup.
type Backup struct {
	cfg          Config
	key          *key
	dbFailing    atomic.Bool         // the last sync failed in Postgres, so Save skips its write
	lost         atomic.Pointer[int] // the lost documents at the last sync; nil before the first
	rekeyWarning sync.Once           // warns once about copies encrypted with another key
	noKeyWarning sync.Once           // warns once about secrets that have no copy

	webhooksLostAt atomic.Pointer[time.Time] // see WebhooksLostAt

	syncingPauses slowlock.Mutex
	syncedPauses  atomic.Pointer[string] // the digest of the pauses at the last sync; nil unless that succeeded
}

// New returns a Backup, or a [mesh.FieldError] if a setting is invalid. It starts no goroutine.
func New(cfg Config) (*Backup, error) {
	k, err := parseKey(cfg.Key)
	if err != nil {
		return nil, err
	}
	if cfg.Logger, err = check.Logger(cfg.Logger, cfg.Slog); err != nil {
		return nil, err
	}
	return &Backup{cfg: cfg, key: k}, nil
}

// LacksKey reports whether the Backup copies documents without their secrets.
func (b *Backup) LacksKey() bool { return b != nil && b.key == nil }

const (
	saveTimeout     = 2 * time.Second
	compareInterval = 10 * time.Minute // time between syncs when no document changes
	retryInterval   = 10 * time.Second // wait after a failed sync
	afterOutage     = time.Minute      // for this long after an outage of NATS, syncs repeat at retryInterval
	changeDebounce  = time.Second      // minimum time between syncs, to batch changes
	idleFactor      = 20               // idle 20 times as long as a sync took, so syncing takes at most 5% of the time
)

// Save copies one document to Postgres. Call it in the request that changed the document. It returns no error, because
// [Backup.Run] copies the document later if Save fails.
func (b *Backup) Save(ctx context.Context, k *Kind, id string) {
	if b == nil || b.dbFailing.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	if err := b.copyKey(ctx, k, k.prefix+id); err != nil {
		b.cfg.Logger.Debug().Err(err).Msg("cannot copy a document to Postgres; retrying later")
	}
}

// Revoke stores a revoked token's document in Postgres. Call it before writing the revocation to NATS.
func (b *Backup) Revoke(ctx context.Context, id string, document []byte) error {
	if b == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	r, err := b.newRow(Token, Token.prefix+id, document, 0, 0, b.cfg.Mesh.Now())
	if err != nil {
		return err
	}
	return b.upsert(ctx, r)
}

// Run keeps the copies in sync with NATS until ctx ends. It syncs at the start, after every change or outage, and
// periodically, and keeps running through outages of either server.
func (b *Backup) Run(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	// A token that is revoked during an outage changes only in Postgres, and the command may end after the outage has.
	var lastOutage atomic.Pointer[time.Time]
	interrupted := make(chan struct{}, 1)
	noteOutage := func() {
		lastOutage.Store(new(time.Now()))
		notify()
		select {
		case interrupted <- struct{}{}:
		default:
		}
	}
	nc := b.cfg.Mesh.Conn()
	reconnected := nc.StatusChanged(nats.CONNECTED)
	defer nc.RemoveStatusListener(reconnected)
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-reconnected:
				noteOutage()
			}
		}
	})
	following.Go(func() { b.runPauses(ctx) })
	for _, k := range kinds {
		source := kv.Open(b.cfg.Mesh.JetStream(), k.bucket(b.cfg.Mesh.Names)).Source(k.prefix + ">")
		source.HeadersOnly = true
		following.Go(func() {
			source.Follow(ctx, streamread.Follower{OnBegin: notify, OnMessage: func(*streamread.Message) { notify() }, OnError: func(error) { noteOutage() }})
		})
	}
	lost := 0
	for ctx.Err() == nil {
		began, wait := time.Now(), compareInterval
		n, err := b.syncAll(ctx)
		if err != nil {
			wait = retryInterval
		} else {
			if n > 0 && lost == 0 {
				b.cfg.Logger.Warn().Int("documents", n).Msg("NATS has lost tokens, rules or webhook endpoints: run jetmesh topology restore")
			}
			lost = n
			b.lost.Store(&n)
		}
		rest := idleFactor*time.Since(began) - changeDebounce
		if at := lastOutage.Load(); at != nil && time.Since(*at) < afterOutage {
			wait, rest = retryInterval, 0 // other admin servers wait only briefly for this one's notices of removals
		}
		sleepUntilChange(ctx, nil, changeDebounce)
		sleepUntilChange(ctx, interrupted, rest)
		sleepUntilChange(ctx, changed, wait)
	}
	return nil
}

// Lost counts the documents that NATS has lost or has in an outdated version, and that [Backup.Restore] would mend. While
// [Backup.Run] runs, it returns the count of the last sync.
func (b *Backup) Lost(ctx context.Context) (n int, err error) {
	if b == nil {
		return 0, nil
	}
	if known := b.lost.Load(); known != nil {
		return *known, nil
	}
	for _, k := range kinds {
		d, err := b.diff(ctx, k)
		if err != nil {
			return 0, err
		}
		n += len(d.lost)
	}
	return n, nil
}

// sleepUntilChange waits for d, or until changed receives or ctx ends.
func sleepUntilChange(ctx context.Context, changed <-chan struct{}, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-changed:
	case <-timer.C:
	}
}

// syncAll syncs every kind, and returns how many documents NATS has lost. It logs a Postgres outage once. It logs NATS
// errors only at debug level, because other components report them.
func (b *Backup) syncAll(ctx context.Context) (lost int, err error) {
	var errs []error
	lostWebhooks := false
	for _, k := range kinds {
		n, err := b.syncKind(ctx, k)
		lost += n
		lostWebhooks = lostWebhooks || n > 0 && slices.Contains(webhookKinds, k)
		errs = append(errs, err)
	}
	err = errors.Join(errs...)
	if lostWebhooks {
		b.webhooksLostAt.CompareAndSwap(nil, new(time.Now()))
	} else if err == nil {
		b.webhooksLostAt.Store(nil)
	}
	if err == nil {
		err = b.dropOwnKey(ctx)
	}
	bad := errors.Is(err, errDatabase)
	if ctx.Err() != nil {
		return lost, err
	}
	if was := b.dbFailing.Swap(bad); bad && !was {
		pgoutage.Retry(b.cfg.Logger, b.cfg.DB, err).Msg("cannot copy tokens, rules and webhook endpoints to Postgres; retrying")
	} else if err != nil {
		b.cfg.Logger.Debug().Err(err).Msg("compare the copies in Postgres with NATS")
	}
	return lost, err
}
