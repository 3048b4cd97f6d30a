package marks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

const (
	// restingInterval is the time between raises without work. It keeps the mark younger than the outboxes' rows.
	restingInterval = time.Hour
	// outdatedAfter is how far a mark may be ahead of its copy while a process copies it.
	outdatedAfter = 5 * time.Second
	// readerRetention is how long a reader that no process runs is remembered.
	readerRetention = 90 * 24 * time.Hour
)

// A Database runs a statement in a transaction of its own, with {{schema}} replaced, and scans its one row.
type Database interface {
	QueryRow(ctx context.Context, statement string, args []any, dest ...any) error
}

// A row is the result of the SQL function read_mark.
type row struct {
	ID         string // "" if the table is empty
	Counter    int64
	At         time.Time // zero if the database has never had a note or a raise
	Home, Here string    // the database's identity at the last raise, and now
	Timeline   string
	Sources    []string // of the database's own outbox

	RaisedOn, Server string  // the server's start time at the last raise, and now
	Lost             int64   // the highest counter that the database was found to lack
	Losses           []*Loss // see [comparison.forgotten]
}

// A mark is the copy in NATS.
type mark struct {
	Counter  int64              `json:"counter"`
	Began    time.Time          `json:"began"` // the first raise
	At       time.Time          `json:"at"`
	Home     string             `json:"home"`
	Timeline string             `json:"timeline"`
	Readers  map[string]*reader `json:"readers,omitempty"`

	// A stored mark may lack these two.
	Server    string               `json:"server,omitempty"`
	Processes map[string]time.Time `json:"processes,omitempty"` // those that may have unmarked work, with their last raise
}

// A Reader is a subscription with one of its consumers.
type Reader struct {
	Subscription string `json:"subscription"`
	Consumer     string `json:"consumer"`
	NotedFor     string `json:"notedFor,omitempty"` // the consumer that its inbox notes name, if that is another
	Tap          bool   `json:"tap,omitempty"`      // only read: a tap of an old release, which had no rows
	CanWait      bool   `json:"canWait,omitempty"`  // its process stops it until a loss is repaired
	// Types says for each handler's event type, which may be AnyType, whether the handler is transactional.
	Types map[string]bool `json:"types"`
}

// NoteConsumer returns the consumer of the reader's inbox notes.
func (r *Reader) NoteConsumer() string { return cmp.Or(r.NotedFor, r.Consumer) }

// Key is the same for all owners that a consumer has had.
func (r *Reader) Key() string {
	if r.Tap {
		return r.Consumer + " " + r.Subscription
	}
	return r.Consumer
}

// IsFlow reports whether the reader is the runner of a flow.
func (r *Reader) IsFlow() bool {
	return !r.Tap && strings.HasPrefix(r.Consumer, wire.FlowConsumerPrefix)
}

// A reader's numbers are the counters of the raises that followed what they stand for.
type reader struct {
	Reader
	SeenAt  time.Time        `json:"seenAt"`
	Worked  map[string]int64 `json:"worked,omitempty"`  // by source id: the last success
	Keyless int64            `json:"keyless,omitempty"` // its handler wrote an event without a key
	Renamed map[string]int64 `json:"renamed,omitempty"` // by the subscription's former name

	Reach Reach `json:"reach,omitzero"`
}

// A Reach is the part of the events stream in which a reader has worked with its current handlers.
type Reach struct {
	Since  time.Time `json:"since,omitzero"` // set until its first work
	First  uint64    `json:"first"`          // its earlier messages may have had plain handlers
	Latest uint64    `json:"latest"`         // the first message of its latest marked work
}

// Work is what a reader has done since the last raise.
type Work struct {
	Reader
	First   map[string]uint64 // by source id: the lowest stream sequence that has succeeded
	Keyless bool

	Effects  []Effect // in the order of their commits
	Unlisted bool     // there were more effects than a process remembers
	Suspect  bool     // one of them is another process's, and seems to be missing
}

// A Keeper compares and raises the mark of one database. Only one goroutine may use it.
type Keeper struct {
	Store   Store
	DB      Database
	Process string // from [NewProcess]; "" for an operator's command

	id       string
	raisedAt time.Time
	standing Standing
	doubted  *Change // see [Keeper.Doubted]
	keeps    bool
}

// A comparison is a database's mark beside its copy.
type comparison struct {
	row      row
	copy     mark   // zero if NATS has none, or if it belongs to another database
	nextID   string // the mark's id after a raise
	readOnly bool   // the server takes no writes
	replaced bool   // a copy of the database has raised the mark since this one did
}

func (k *Keeper) compare(ctx context.Context) (c comparison, err error) {
	for {
		c = comparison{}
		if k.id != "" {
			if _, _, err := k.Store.bucket.Load(ctx, floors.Mark.Key(k.id), &c.copy); err != nil {
				return c, err
			}
		}
		// A database that is still being restored would look new, and get a second mark.
		const query = `select {{schema}}.read_mark()::text, current_setting('transaction_read_only')::bool where {{schema}}.check_inbox()`
		var text string
		if err := k.DB.QueryRow(ctx, query, nil, &text, &c.readOnly); err != nil {
			return c, fmt.Errorf("read the mark: %w", err)
		}
		if err := json.Unmarshal([]byte(text), &c.row); err != nil {
			return c, fmt.Errorf("decode the mark: %w", err)
		}
		if c.row.ID == k.id {
			c.chooseID()
			return c, nil
		}
		k.id = c.row.ID
	}
}

// chooseID gives a new id to a database that would share its id with another one in use.
func (c *comparison) chooseID() {
	moved := c.row.Home != c.row.Here
	fromTemplate := moved && c.row.At.IsZero()
	c.replaced = !moved && c.copy.Counter > 0 && (c.copy.Home != c.row.Here && c.row.Counter <= c.copy.Counter || c.hasPhysicalClone())
	c.nextID = c.row.ID
	if c.row.ID == "" || fromTemplate || c.replaced {
		c.nextID = uuid.NewString()
	}
	if fromTemplate {
		c.copy = mark{}
	}
}

// hasPhysicalClone reports whether another server has raised the mark while this one has kept running.
func (c *comparison) hasPhysicalClone() bool {
	return c.wentBack() && c.row.RaisedOn == c.row.Server && c.copy.Server != "" && c.copy.Server != c.row.Server
}

func (c *comparison) wentBack() bool { return c.row.Counter < c.copy.Counter }

// changedServer reports whether the last commits before the mark's copy may be missing.
func (c *comparison) changedServer() bool {
	return c.copy.Counter > 0 && (c.copy.Timeline != c.row.Timeline || c.copy.Home != c.row.Here)
}

func (c *comparison) database() string { return c.nextID + "@" + c.row.Here }

// predecessor returns the database that has last raised this mark, which is usually the same one. It is "" if there is none.
func (c *comparison) predecessor() string {
	if c.nextID != c.row.ID {
		return ""
	}
	return c.row.ID + "@" + c.row.Home
}

// period returns the time that the database has lost, or may have lost.
func (c *comparison) period(now time.Time) Period {
	p := Period{Since: c.row.At, Until: c.copy.At, NoticedAt: now}
	if p.Since.IsZero() {
		p.Since = c.copy.Began
	}
	if c.row.Counter > c.copy.Counter { // another process has raised the mark on the new server
		p.Since = c.copy.At
	}
	return p
}

// losses returns a loss for each reader that has run in a period, with a part for each other outbox whose events it is
// known to have handled. Work after the counter survived is proven to be lost.
func (c *comparison) losses(p Period, survived int64) (list []*Loss) {
	for _, key := range slices.Sorted(maps.Keys(c.copy.Readers)) {
		r := c.copy.Readers[key]
		if r.SeenAt.Before(p.Since.Add(-2 * restingInterval)) {
			continue // it had stopped running here before the period
		}
		l := &Loss{
			Reader: r.Reader, Period: p, Database: c.database(), OwnSources: c.row.Sources, Counter: c.copy.Counter, Parts: map[string]*Part{},
			Unmarked: c.wentBack() && c.row.At.Before(c.copy.Began.Add(-time.Millisecond)), Keyless: r.Keyless > survived, Returned: c.copy.Home == c.row.Here,
		}
		// A flow's own timer may have sent an undo to another database.
		flowMoved := r.IsFlow() && slices.ContainsFunc(slices.Collect(maps.Values(r.Worked)), func(counter int64) bool { return counter > survived })
		for source, counter := range r.Worked {
			if c.needsRepair(&r.Reader, source) {
				l.Parts[source] = &Part{Proven: counter > survived || flowMoved}
			}
		}
		for name, counter := range r.Renamed {
			if counter > survived {
				l.FormerNames = append(l.FormerNames, name)
			}
		}
		if !c.replaced || l.Missing() {
			list = append(list, l)
		}
	}
	return list
}

// needsRepair is usually false for the events of the database's own outbox, whose rows went back too. Its relay sends those
// again by itself, but behind the messages that NATS still has. Only a repair's fence keeps their order.
func (c *comparison) needsRepair(r *Reader, source string) bool {
	keepsOrder := r.CanWait && !r.IsFlow()
	return r.Tap || keepsOrder || !slices.Contains(c.row.Sources, source)
}

var errReadOnly = errors.New("the database is read-only: connect to the primary")

// Sync compares the mark with its copy, and stores any loss, which it also returns. It then raises the mark, unless there
// was no work and the last raise is recent. work has an entry for each reader that the process runs on the database.
func (k *Keeper) Sync(ctx context.Context, work []Work) (found []*Loss, err error) {
	c, err := k.compare(ctx)
	if err != nil {
		return nil, err
	}
	if c.readOnly { // a standby or a former primary is behind, but has lost nothing
		return nil, errReadOnly
	}
	now := k.Store.now().UTC()
	moved := k.standing.differsFrom(&c) || c.changedServer() || slices.ContainsFunc(work, func(w Work) bool { return w.Suspect })
	var missing missingWork
	if moved {
		if missing, err = k.findMissing(ctx, &c, work); err != nil {
			return nil, err
		}
	}
	if c.wentBack() {
		if !c.replaced { // the process cannot tell on which side of the restore its last work was
			c.copy.add(work, c.copy.Counter, now)
		}
		found = c.losses(c.period(now).Including(missing.period()), c.row.Counter)
	} else if len(missing.work) > 0 {
		if found, err = k.lossesOfMissing(ctx, &c, missing, now); err != nil {
			return nil, err
		}
	}
	standing := c.standing()
	forgotten := c.forgotten()
	stored, err := k.Store.Change(ctx, func(all *Losses) {
		all.Follow(c.predecessor(), c.database())
		all.Add(forgotten)
		all.Add(found)
		all.prove(c.database(), missing)
		all.noteWork(c.database(), work)
		all.noteWaits(standing, work)
	})
	if err == nil && moved {
		err = k.noteChangeOfServer(ctx, &c, work, slices.ContainsFunc(found, (*Loss).Proven), now)
	}
	if err == nil && (moved || k.standing == Standing{} || k.doubted != nil) {
		k.doubted, err = k.Store.changeInDoubt(ctx, c.nextID)
	}
	if err != nil {
		return found, err
	}
	worked := slices.ContainsFunc(work, func(w Work) bool { return len(w.First) > 0 })
	if worked || c.wentBack() || c.changedServer() || c.copy.Counter == 0 || len(forgotten) > 0 || now.Sub(k.raisedAt) >= restingInterval {
		if err := k.raise(ctx, &c, work, now); err != nil {
			return found, err
		}
	}
	k.standing = standing
	return found, k.keep(ctx, &c, stored.toKeep(c.database()))
}

func (k *Keeper) raise(ctx context.Context, c *comparison, work []Work, now time.Time) error {
	const raise = `select coalesce({{schema}}.raise_mark(nullif($1::text, '')::uuid, $2::text::uuid, $3::text::bigint, $4::text::bigint, $5::text::timestamptz), 0)`
	var counter int64
	args := []any{c.row.ID, c.nextID, fmt.Sprint(c.row.Counter), fmt.Sprint(c.copy.Counter), now.Format(time.RFC3339Nano)}
	if err := k.DB.QueryRow(ctx, raise, args, &counter); err != nil {
		return fmt.Errorf("raise the mark: %w", err)
	}
	if counter == 0 {
		return fmt.Errorf("raise the mark: %w", kv.ErrConflict)
	}
	k.id = c.nextID
	_, err := kv.Change(ctx, k.Store.bucket, floors.Mark.Key(k.id), func(m *mark, found bool) bool {
		if !found {
			m.Began = now
		}
		if counter > m.Counter {
			m.Counter = counter
			m.At = now
			m.Home = c.row.Here
			m.Timeline = c.row.Timeline
			m.Server = c.row.Server
		}
		m.noteProcess(k.Process, now)
		m.add(work, counter, now)
		return true
	})
	if err == nil {
		k.raisedAt = now
	}
	return err
}

// add notes the work that came before a counter.
func (m *mark) add(work []Work, counter int64, now time.Time) {
	if m.Readers == nil {
		m.Readers = map[string]*reader{}
	}
	for _, w := range work {
		r := m.Readers[w.Key()]
		if r == nil {
			r = &reader{Reader: w.Reader, Reach: Reach{Since: now}}
			m.Readers[w.Key()] = r
		}
		if r.Subscription != w.Subscription {
			r.Renamed = raised(r.Renamed, r.Subscription, counter)
			delete(r.Renamed, w.Subscription)
		}
		if r.Subscription != w.Subscription || !maps.Equal(r.Types, w.Types) {
			r.Reach = Reach{Since: now}
		}
		r.Reader = w.Reader
		r.SeenAt = now
		for source := range w.First {
			r.Worked = raised(r.Worked, source, counter)
		}
		if at := slices.Max(append(slices.Collect(maps.Values(w.First)), 0)); at > 0 {
			r.Reach = Reach{First: min(cmp.Or(r.Reach.First, at), at), Latest: at} // a new stream begins at 1
		}
		if w.Keyless {
			r.Keyless = max(r.Keyless, counter)
		}
	}
	maps.DeleteFunc(m.Readers, func(_ string, r *reader) bool { return now.Sub(r.SeenAt) > readerRetention })
}

func raised(counters map[string]int64, key string, counter int64) map[string]int64 {
	if counters == nil {
		counters = map[string]int64{}
	}
	counters[key] = max(counters[key], counter)
	return counters
}
