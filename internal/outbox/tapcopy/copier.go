package tapcopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// A Session is the relay's session, which runs the copier.
type Session interface {
	// Begin starts a batch that checks the relay's lease. Commit runs it as one transaction.
	Begin(first string, lockTimeout time.Duration) *pgx.Batch
	Commit(ctx context.Context, batch *pgx.Batch) error
	// Read returns the seq up to which the reader has seen all rows, except those in the ranges that may still commit.
	Read() (cursor int64, open []Range)
	// Copied wakes the reader.
	Copied()
	// SourcesChanged says that [Copier.Sources] has another result.
	SourcesChanged(ctx context.Context)
	// ClockBehind is how far the database's clock is behind the mesh's.
	ClockBehind() time.Duration
	// Owns reports whether a source id is, or was, the outbox's.
	Owns(source string) bool
	// Skip skips events as an operator does.
	Skip(ctx context.Context, ids []string, reason string) error
	// Note reports the result of a task. A failure that lasts alerts.
	Note(task string, err error)
}

// Config holds what a [Copier] needs from its relay.
type Config struct {
	DB           readcommitted.DB
	Mesh         *mesh.Mesh
	Schema       store.Schema
	PollInterval time.Duration
	Retention    time.Duration
	Logger       zerolog.Logger
}

// A Range is the seqs from First to Last, inclusive.
type Range struct{ First, Last int64 }

// A tap is the copier's state of one consumer. Only the copier's goroutine changes it.
type tap struct {
	taps.Tap
	consumer string

	todo []Range // what is left of the current pass
	open []Range // the seqs up to head that the next pass must look at again
	head int64   // the reader's cursor when the latest pass began

	place     int64 // as stored for its lowest type
	inherited bool  // a type has the position that an old release has stored
}

// lookedUpTo returns the seq up to which no row needs another look.
func (t *tap) lookedUpTo() int64 {
	upTo := t.head
	for _, ranges := range [][]Range{t.todo, t.open} {
		if len(ranges) > 0 {
			upTo = min(upTo, ranges[0].First-1)
		}
	}
	return upTo
}

// A Copier copies one outbox's rows for the duration of one session.
type Copier struct {
	Config
	session Session
	wake    retry.Signal
	looked  chan struct{} // see Looked

	removed map[string]removal // by consumer

	working slowlock.Mutex  // held to change all, and while copies are made
	all     map[string]*tap // by consumer

	mu      sync.Mutex
	sources map[string]string // by consumer; it is replaced, not modified
	seen    map[string]int64  // by source: the highest seq that the reader has met since the last pass, or 0
	behind  []string          // the sources whose rows must not be purged
	rescan  bool
}

// New returns a copier. It starts no goroutine.
func New(session Session, cfg Config) *Copier {
	return &Copier{Config: cfg, session: session, wake: retry.NewSignal(), looked: make(chan struct{}), removed: map[string]removal{}}
}

// Sources returns the source of each tap's consumer. The caller must not modify the map.
func (c *Copier) Sources() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sources
}

// Behind lists the sources whose old rows a tap may still need.
func (c *Copier) Behind() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.behind
}

// Looked is closed once [Copier.Run] knows all taps and has taken a step. Until then a tap may need any row or message.
func (c *Copier) Looked() <-chan struct{} { return c.looked }

// Saw tells the copier of a committed row, and reports whether its consumer has taps.
func (c *Copier) Saw(consumer string, seq int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	highest, isSource := c.seen[consumer]
	if isSource {
		c.seen[consumer] = max(highest, seq)
		c.wake.Send()
	}
	return isSource
}

// Rescan makes all taps look at all rows again, because some have appeared behind the reader's cursor.
func (c *Copier) Rescan() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rescan = true
	c.wake.Send()
}

// Run copies rows until ctx ends. It retries after a failure, so that other subscribers go on.
func (c *Copier) Run(ctx context.Context) {
	interval := min(max(c.PollInterval, 50*time.Millisecond), time.Second)
	var roundAt time.Time
	var synced bool
	looked := sync.OnceFunc(func() { close(c.looked) })
	defer looked()
	for failures := 0; ctx.Err() == nil; {
		began := time.Now()
		round := began.Sub(roundAt) >= interval
		if round {
			roundAt = began
			err := c.sync(ctx)
			synced = synced || err == nil
			c.session.Note("read taps", errors.Join(err, c.skipRemoved(ctx)))
		}
		more, err := c.step(ctx, round)
		if synced {
			looked()
		}
		c.session.Note("copy for taps", err)
		if err == nil {
			failures = 0
		}
		switch {
		case err != nil:
			failures++
			_ = retry.Sleep(ctx, retry.Delay(failures, 10*time.Millisecond, time.Second)) // the loop checks ctx
		case more:
			_ = store.Throttle(ctx, time.Since(began)/4) // likewise
		default:
			c.wake.Wait(ctx, interval-time.Since(roundAt))
		}
	}
}

// maxTapsPerStep bounds the statements of one transaction.
const maxTapsPerStep = 50

// step goes on with the passes. A round also begins one for each tap that the reader has left behind, and stores the places.
func (c *Copier) step(ctx context.Context, round bool) (more bool, err error) {
	if err := c.rewindIfAsked(ctx); err != nil {
		return false, err
	}
	c.working.Lock()
	defer c.working.Unlock()
	c.beginPasses(round)
	var due []*tap
	for _, t := range c.all {
		if len(t.todo) > 0 {
			due = append(due, t)
		}
	}
	for part := range slices.Chunk(due, maxTapsPerStep) {
		if err = c.copyNext(ctx, part); err != nil {
			break
		}
	}
	if round && err == nil {
		err = c.storePlaces(ctx)
	}
	var behind []string
	for _, t := range due {
		if len(t.todo) > 0 {
			behind = append(behind, t.Source)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.behind = behind
	return len(behind) > 0, err
}

func (c *Copier) beginPasses(round bool) {
	c.mu.Lock()
	seen := maps.Clone(c.seen)
	for source := range c.seen {
		c.seen[source] = 0
	}
	c.mu.Unlock()
	cursor, open := c.session.Read()
	for _, t := range c.all {
		stale := cursor > t.head || !slices.Equal(open, t.open)
		switch highest := seen[t.Source]; {
		case len(t.todo) > 0 && highest > 0:
			c.Saw(t.Source, highest)
		case len(t.todo) == 0 && (highest > 0 || round && stale):
			t.begin(cursor, open, highest)
		}
	}
}

// begin starts a pass. It reaches beyond the cursor to a row that the reader has read ahead.
func (t *tap) begin(cursor int64, open []Range, highest int64) {
	t.todo = slices.Clone(t.open)
	if last := max(cursor, highest); last > t.head {
		t.todo = append(t.todo, Range{t.head + 1, last})
	}
	t.head = max(t.head, cursor)
	t.open = open
}

// advance drops the seqs up to one from the pass.
func (t *tap) advance(upTo int64) {
	t.todo = slices.DeleteFunc(t.todo, func(r Range) bool { return r.Last <= upTo })
	if len(t.todo) > 0 {
		t.todo[0].First = max(t.todo[0].First, upTo+1)
	}
}

const (
	lockTimeout = time.Second
	stepTimeout = time.Minute // a connection may die silently while others keep renewing the lease
)

// plannerSettings leave each statement one sensible plan. The statistics of a queue table are stale within minutes.
const plannerSettings = `set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
	set_config('jit', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true), `

func (c *Copier) begin() *pgx.Batch { return c.session.Begin(plannerSettings, lockTimeout) }

func (c *Copier) commit(ctx context.Context, batch *pgx.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return c.session.Commit(ctx, batch)
}

// copyNext takes the next step of each tap's pass, in one transaction.
func (c *Copier) copyNext(ctx context.Context, list []*tap) error {
	batch := c.begin()
	lookedUpTo, copies := make([]int64, len(list)), 0
	for i, t := range list {
		var firsts, lasts []int64
		for _, r := range t.todo {
			firsts, lasts = append(firsts, r.First), append(lasts, r.Last)
		}
		statement := copyRanges
		if t.inherited {
			statement = copyInheritedRanges
		}
		args := []any{t.consumer, t.Source, firsts, lasts, maxLooked, store.MaxReadBytes / len(list), max(c.session.ClockBehind(), 0).Seconds(),
			c.Retention.Seconds()}
		batch.Queue(c.Schema.SQL(statement), args...).QueryRow(func(row pgx.Row) error {
			var n int
			var stop *int64
			err := row.Scan(&n, &stop)
			copies += n
			lookedUpTo[i] = math.MaxInt64
			if stop != nil {
				lookedUpTo[i] = *stop
			}
			return err
		})
	}
	if err := c.commit(ctx, batch); err != nil {
		return fmt.Errorf("copy events for %s: %w", list[0].consumer, err)
	}
	for i, t := range list {
		t.advance(lookedUpTo[i])
	}
	if copies > 0 {
		c.session.Copied()
	}
	return nil
}

// recoverTimeout bounds [Copier.Recover], during which the relay sends nothing.
const recoverTimeout = 20 * time.Second

// Recover makes the copies again that the database has lost. Call it before Run, and before the relay applies outcomes,
// which would find no row. If it fails, Run finishes the work.
func (c *Copier) Recover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	err := c.sync(ctx)
	var last int64 // a later row may follow one of its aggregate that a step has passed before its commit
	if err == nil && len(c.all) > 0 {
		err = c.DB.ByIndex().QueryRow(ctx, c.Schema.SQL(`select coalesce(max(seq), 0) from {{schema}}.outbox`)).Scan(&last)
	}
	for _, t := range c.all {
		all := *t // the reader has yet to find the seqs that are in doubt, so the tap's own passes look again
		all.todo = []Range{{t.lookedUpTo() + 1, last}}
		for err == nil && len(all.todo) > 0 {
			err = c.copyNext(ctx, []*tap{&all})
		}
	}
	c.session.Note("copy for taps", err)
}
