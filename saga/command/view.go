package command

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/natsx/mirror"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// A View keeps the commands in memory for lists and summaries, without their payloads, headers and attempts. That takes
// about 1,100 bytes per command. A trimmed command (see [Command].Digest) takes 100 bytes, and can be found only by its
// key. [View.Run] watches the bucket. Every method may be called at any time, and says how fresh its answer is.
type View struct {
	// OnChange, if set, is called for each change after the bucket has been loaded. Calls come from one goroutine, in
	// order for each command; of several quick changes, only the last may be reported. It must return quickly. Set it
	// before Run.
	OnChange func(Command)

	store store
	log   zerolog.Logger

	mu         sync.RWMutex
	mirror     *mirror.Mirror[listing]
	lastExpiry time.Time // when expired commands were last removed
}

// A listing is a view's in-memory copy of the bucket.
type listing struct {
	byID    map[string]*entry
	open    map[string]bool // ids of the commands that will need an executor
	trimmed map[uuid.UUID]trimmedTimes
	order   []*entry // ordered by CreatedAt and id, if sorted is true
	sorted  bool
	groups  groupIndex // index of the commands by trace and aggregate; valid only if sorted
	tally   view.Tally
	loaded  bool // true once the whole bucket has been read
}

func newListing() *listing {
	return &listing{byID: map[string]*entry{}, open: map[string]bool{}, trimmed: map[uuid.UUID]trimmedTimes{}, groups: groupIndex{}, sorted: true}
}

// count returns the number of documents that the bucket should hold.
func (l *listing) count() int { return len(l.byID) + len(l.trimmed) }

// trimmedTimes is all that a view keeps of a trimmed command, since there may be a million. Values are Unix
// nanoseconds.
type trimmedTimes struct{ created, settled, expires int64 }

type entry struct {
	Command
	revision  uint64
	hasOutbox bool
}

func compareByCreation(a, b *entry) int {
	return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), strings.Compare(a.ID, b.ID))
}

// NewView returns a view that is empty and stale until [View.Run] has read the bucket.
func NewView(m *mesh.Mesh, log zerolog.Logger) *View {
	v := &View{store: store{m}, log: log}
	v.mirror = mirror.New(mirror.Config[listing]{Lock: &v.mu, New: newListing, Count: (*listing).count})
	return v
}

// Run keeps the view up to date until ctx ends. After an error it retries with backoff, and the view reports itself as
// stale meanwhile. Run returns [nats.ErrConnectionClosed] if the connection was closed permanently.
func (v *View) Run(ctx context.Context) error {
	err := v.mirror.Follow(ctx, v.store.source(), streamread.Follower{
		OnMessage: v.apply, OnCaughtUp: v.markSynced,
		OnError: func(err error) { bus.LogFault(v.log, err).Msg("view of commands is stale, trying again") },
	})
	if err != nil {
		return fmt.Errorf("command: %w", err)
	}
	return nil
}

func (v *View) apply(msg *streamread.Message) {
	id := v.store.bucket().Key(msg.Subject)
	c := &entry{revision: msg.Seq, hasOutbox: msg.Header.Get(hdrOutboxes) != ""}
	doc := listDocument{Command: &c.Command}
	stored := !msg.Deleted() && json.Unmarshal(msg.Data, &doc) == nil && c.ID == id
	doc.Was.restore(&c.Command)
	trimmed := stored && c.Digest != ""
	v.mu.Lock()
	into := v.mirror.Target()
	changed := into.insert(id, c, stored && !trimmed)
	into.setTrimmed(id, &c.Command, trimmed)
	v.mu.Unlock()
	if changed && v.OnChange != nil {
		v.OnChange(c.Command)
	}
}

// setTrimmed adds the command to the trimmed commands, or removes it from them.
func (l *listing) setTrimmed(id string, c *Command, trimmed bool) {
	key, err := uuid.Parse(id)
	if err != nil {
		return
	}
	if trimmed {
		l.trimmed[key] = trimmedTimes{c.CreatedAt.UnixNano(), c.SettledAt.UnixNano(), c.ExpiresAt.UnixNano()}
	} else {
		delete(l.trimmed, key)
	}
}

// trimmedEntry rebuilds an entry from the stored times of a trimmed command. It returns nil if the id is unknown.
func (l *listing) trimmedEntry(id string) *entry {
	key, _ := uuid.Parse(id) // an invalid id gives the zero UUID, which no command has
	t, known := l.trimmed[key]
	if !known {
		return nil
	}
	settled := time.Unix(0, t.settled).UTC()
	return &entry{Command: Command{ID: id, Status: StatusSucceeded, CreatedAt: time.Unix(0, t.created).UTC(), UpdatedAt: settled, SettledAt: settled, ExpiresAt: time.Unix(0, t.expires).UTC()}}
}

// listDocument decodes a document without the large fields that lists do not show.
type listDocument struct {
	*Command
	Payload  ignoredJSON   `json:"payload"`
	Headers  ignoredJSON   `json:"headers"`
	Attempts ignoredJSON   `json:"attempts"`
	Was      trimmedFields `json:"was"`
}

type ignoredJSON struct{}

func (*ignoredJSON) UnmarshalJSON([]byte) error { return nil }

// insert applies the write or removal of a command. It reports whether OnChange should be called.
func (l *listing) insert(id string, c *entry, stored bool) (changed bool) {
	changed = stored && l.loaded
	old := l.byID[id]
	if old != nil {
		l.tally.Remove(old.tallyEntry())
	}
	if stored {
		l.tally.Add(c.tallyEntry())
	}
	delete(l.open, id)
	if stored && !c.dueAt().IsZero() {
		l.open[id] = true
	}
	switch {
	case old == nil && !stored:
	case old == nil:
		l.byID[id] = c
		if n := len(l.order); l.sorted && n > 0 && compareByCreation(l.order[n-1], c) > 0 {
			if !l.loaded {
				l.sorted = false // commands arrive in any order during a load, so sort once at its end
			} else {
				at, _ := slices.BinarySearchFunc(l.order, c, compareByCreation)
				l.order = slices.Insert(l.order, at, c)
				l.groups.add(c)
				return changed
			}
		}
		l.order = append(l.order, c)
		if l.sorted {
			l.groups.add(c)
		}
	case stored && old.CreatedAt.Equal(c.CreatedAt) && old.AggregateID == c.AggregateID && old.TraceID == c.TraceID:
		*old = *c
	default:
		l.sortLocked()
		l.removeLocked(old)
		if stored { // the command expired and was enqueued again
			l.byID[id] = c
			at, _ := slices.BinarySearchFunc(l.order, c, compareByCreation)
			l.order = slices.Insert(l.order, at, c)
			l.groups.add(c)
		}
	}
	return changed
}

func (l *listing) sortLocked() {
	if !l.sorted {
		slices.SortFunc(l.order, compareByCreation)
		l.sorted = true
		l.groups = groupIndex{}
		for _, c := range l.order {
			l.groups.add(c)
		}
	}
}

func (l *listing) removeLocked(c *entry) {
	delete(l.byID, c.ID)
	l.groups.remove(c)
	if at, found := slices.BinarySearchFunc(l.order, c, compareByCreation); found {
		l.order = slices.Delete(l.order, at, at+1)
	}
}

const expireInterval = 10 * time.Second

// markSynced marks the view as up to date, and removes expired commands.
func (v *View) markSynced(streamread.Moment) {
	now := now(v.store.m)
	v.mu.Lock()
	defer v.mu.Unlock()
	l := v.mirror.Target()
	l.sortLocked()
	l.loaded = true
	v.mirror.Synced(streamread.Moment{At: time.Now()})
	if now.Sub(v.lastExpiry) > expireInterval {
		v.lastExpiry = now
		l.order = slices.DeleteFunc(l.order, func(c *entry) bool {
			over := v.isExpired(c, now)
			if over {
				delete(l.byID, c.ID)
				delete(l.open, c.ID)
				l.groups.remove(c)
				l.tally.Remove(c.tallyEntry())
			}
			return over
		})
		maps.DeleteFunc(l.trimmed, func(_ uuid.UUID, t trimmedTimes) bool { return t.expires <= now.UnixNano() })
	}
}

// isExpired reports whether the command has passed its retention, so that the server has deleted it.
func (v *View) isExpired(c *entry, now time.Time) bool {
	return !c.ExpiresAt.IsZero() && !c.ExpiresAt.After(now)
}

// Freshness reports how current the view's data is.
func (v *View) Freshness() meshtype.Freshness {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.freshness()
}

func (v *View) freshness() meshtype.Freshness {
	return meshtype.Freshness{AsOf: v.mirror.AsOf().At, Stale: v.mirror.Stale()}
}

// List returns one page of commands, the newest first by CreatedAt, without payload, headers and attempts: see
// [Commands.Get]. limit is 1 to 200; cursor comes from the previous page, "" for the first; the cursor returned is ""
// on the last page.
func (v *View) List(f Filter, limit int, cursor string) (page []Command, next string, freshness meshtype.Freshness, err error) {
	if limit < 1 || limit > 200 {
		return nil, "", meshtype.Freshness{}, &mesh.FieldError{Field: "limit", Reason: fmt.Sprintf("must be 1 to 200, not %d", limit)}
	}
	var below *entry
	if cursor != "" {
		if below, err = parseCursor(f, cursor); err != nil {
			return nil, "", meshtype.Freshness{}, err
		}
	}
	now := now(v.store.m)
	l := v.rlockSorted()
	defer v.mu.RUnlock()
	from := l.order
	switch {
	case f.IdempotencyKey != "": // a key matches at most one command
		from = nil
		id := CommandID(f.IdempotencyKey)
		if c := l.byID[id]; c != nil {
			from = []*entry{c}
		} else if c := l.trimmedEntry(id); c != nil {
			from = []*entry{c}
			f = Filter{}
		}
	case f.TraceID != "":
		from = l.groups[groupKey{traceID: f.TraceID}]
	case f.AggregateID != "":
		from = l.groups[groupKey{aggregateID: f.AggregateID}]
	}
	if below != nil {
		end, _ := slices.BinarySearchFunc(from, below, compareByCreation)
		from = from[:end]
	}
	for _, c := range slices.Backward(from) {
		if !f.CreatedFrom.IsZero() && c.CreatedAt.Before(f.CreatedFrom) {
			break
		}
		if !f.matches(&c.Command) || v.isExpired(c, now) {
			continue
		}
		if len(page) == limit {
			next = cursorAt(f, &page[limit-1])
			break
		}
		page = append(page, c.Command)
	}
	return page, next, v.freshness(), nil
}

// Choose returns the ids and statuses of the commands that match, and for which keep reports true, the oldest first.
func (v *View) Choose(f Filter, keep func(*Command) bool) ([]Target, meshtype.Freshness) {
	now := now(v.store.m)
	l := v.rlockSorted()
	defer v.mu.RUnlock()
	var list []Target
	for _, c := range l.order {
		if f.matches(&c.Command) && keep(&c.Command) && !v.isExpired(c, now) {
			list = append(list, Target{ID: c.ID, Status: c.Status})
		}
	}
	return list, v.freshness()
}

// FailedAgain counts the commands that have failed since a job replayed them, and have
// had no operator decision since, by their [Command].DecisionID.
func (v *View) FailedAgain() map[string]int {
	l := v.rlockSorted()
	defer v.mu.RUnlock()
	again := map[string]int{}
	for _, c := range l.order {
		if c.DecisionID != "" && c.Status == StatusFailed && !c.Marked {
			again[c.DecisionID]++
		}
	}
	return again
}

// rlockSorted takes the read lock and returns the listing, which it sorts first if necessary.
func (v *View) rlockSorted() *listing {
	v.mu.RLock()
	for !v.mirror.Data().sorted {
		v.mu.RUnlock()
		v.mu.Lock()
		v.mirror.Data().sortLocked()
		v.mu.Unlock()
		v.mu.RLock()
	}
	return v.mirror.Data()
}

func cursorAt(f Filter, c *Command) string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "c2.%016x.%d.%s", f.hash(), c.CreatedAt.UnixNano(), c.ID))
}

func parseCursor(f Filter, cursor string) (*entry, error) {
	var nanos int64
	var hash uint64
	at := &entry{}
	data, err := base64.RawURLEncoding.DecodeString(cursor)
	if _, scanErr := fmt.Sscanf(string(data), "c2.%16x.%d.%s", &hash, &nanos, &at.ID); err != nil || scanErr != nil {
		return nil, &mesh.FieldError{Field: "cursor", Reason: "is not a cursor that a list returned"}
	}
	if hash != f.hash() {
		return nil, &mesh.FieldError{Field: "cursor", Reason: "belongs to a list with another filter"}
	}
	at.CreatedAt = time.Unix(0, nanos)
	return at, nil
}
