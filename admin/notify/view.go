package notify

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/mirror"
	"jetmesh/internal/natsx/streamread"
)

// syncTimeout bounds the wait for the view to catch up.
const syncTimeout = 3 * time.Second

// idleSyncInterval is long, because a caller that needs a current view asks the stream's leader at once.
const idleSyncInterval = 30 * time.Second

// A view keeps the bucket in memory: rules, unsent notices, and the keys of sent notices.
type view struct {
	bucket engine.Documents

	mu          sync.Mutex
	mirror      *mirror.Mirror[bucketContents]
	synced      chan struct{} // closed and replaced each time the mirror is synced
	syncRequest chan struct{} // asks the watch to check with the stream's leader at once
	changed     chan struct{} // signals that a notice may be due
}

// bucketContents is the view's copy of the bucket.
type bucketContents struct {
	rules     map[string]Rule
	waiting   map[string]map[string]*notice // unsent messages, by receiver id and key
	notices   map[string]noticeSummary      // all stored messages, sent or not, by key
	documents map[string]document           // incidents, findings and verdicts by key
}

type noticeSummary struct {
	revision    uint64
	dedupeUntil time.Time
	lane        string // the receiver's id; empty once the message is sent or has failed
	sent        bool
	givenUp     string
}

type document struct {
	data     []byte // nil if the document does not exist
	revision uint64
	seenAt   time.Time
}

func newView(b engine.Documents) *view {
	v := &view{bucket: b, synced: make(chan struct{}), syncRequest: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
	v.mirror = mirror.New(mirror.Config[bucketContents]{Lock: &v.mu, New: newBucketContents, Strict: true})
	return v
}

func newBucketContents() *bucketContents {
	return &bucketContents{
		rules: map[string]Rule{}, waiting: map[string]map[string]*notice{},
		notices: map[string]noticeSummary{}, documents: map[string]document{},
	}
}

func (v *view) wake() { signal(v.changed) }

func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// follow keeps the view up to date until ctx ends.
func (v *view) follow(ctx context.Context, failed func(error)) {
	bucket := kv.Open(v.bucket.Mesh.JetStream(), v.bucket.Bucket)
	// Notifier.Run goes on until ctx ends, even if the connection is closed.
	_ = v.mirror.Follow(ctx, bucket.Source(">"), streamread.Follower{
		PollInterval: idleSyncInterval, PollNow: v.syncRequest, OnError: failed,
		OnMessage: func(msg *streamread.Message) { v.apply(bucket.Key(msg.Subject), msg) },
		OnCaughtUp: func(at streamread.Moment) {
			v.mu.Lock()
			defer v.mu.Unlock()
			v.mirror.Synced(at)
			close(v.synced)
			v.synced = make(chan struct{})
		},
	})
}

func (v *view) apply(key string, msg *streamread.Message) {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.mirror.Data()
	defer v.wake()
	revision := msg.Seq
	switch {
	case strings.HasPrefix(key, ruleKey):
		if r, ok := decodeRule(key, msg.Data, revision); !msg.Deleted() && ok {
			c.rules[r.ID] = r
		} else {
			delete(c.rules, strings.TrimPrefix(key, ruleKey))
		}
	case strings.HasPrefix(key, incidentsKey), strings.HasPrefix(key, findingsKey), strings.HasPrefix(key, verdictsKey):
		d := document{revision: revision, seenAt: time.Now()}
		if !msg.Deleted() {
			d.data = slices.Clone(msg.Data)
		}
		c.documents[key] = d
	case strings.HasPrefix(key, noticeKey), strings.HasPrefix(key, alertKey):
		if n, ok := decodeNotice(key, msg.Data, revision); !msg.Deleted() && ok {
			c.set(n)
		} else {
			c.drop(key)
		}
	}
}

// set adds a notice that this process has just stored, before the watch delivers it.
func (v *view) set(n *notice) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mirror.Data().set(n)
	v.wake()
}

func (c *bucketContents) set(n *notice) {
	if c.notices[n.key].revision >= n.revision {
		return
	}
	c.drop(n.key)
	t := noticeSummary{revision: n.revision, dedupeUntil: n.DedupeUntil, sent: n.State == stateSent, givenUp: n.GivenUp}
	if !n.finished() {
		t.lane = n.lane()
		if c.waiting[t.lane] == nil {
			c.waiting[t.lane] = map[string]*notice{}
		}
		c.waiting[t.lane][n.key] = n
	}
	c.notices[n.key] = t
}

func (c *bucketContents) drop(key string) {
	t, ok := c.notices[key]
	if !ok {
		return
	}
	if t.lane != "" {
		delete(c.waiting[t.lane], key)
		if len(c.waiting[t.lane]) == 0 {
			delete(c.waiting, t.lane)
		}
	}
	delete(c.notices, key)
}

// expire drops the entries that have expired on the server.
func (v *view) expire(now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.mirror.Data()
	maps.DeleteFunc(c.documents, func(_ string, d document) bool { return time.Since(d.seenAt) > incidentsTTL })
	for key, t := range c.notices {
		if t.lane == "" && t.dedupeUntil.Add(2*time.Second).Before(now) {
			c.drop(key)
		}
	}
}

var errNotRead = errors.New("notify: the rules were not read yet")

// catchUp waits until the view includes every write made before the call. It returns at once if the view is already
// synced past moment, by the server's clock.
func (v *view) catchUp(ctx context.Context, moment time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, 2*syncTimeout)
	defer cancel()
	for called := time.Now(); ; {
		v.mu.Lock()
		asOf, agreed := v.mirror.AsOf(), v.synced
		v.mu.Unlock()
		if !asOf.At.IsZero() && (asOf.Server.After(moment) || asOf.At.After(called)) {
			return nil
		}
		signal(v.syncRequest)
		select {
		case <-ctx.Done():
			return errors.Join(errNotRead, ctx.Err())
		case <-agreed:
		}
	}
}

// farFuture makes catchUp ask the server, since no view is synced past this time.
var farFuture = time.Unix(1<<40, 0)

// matchingRules returns the rules for which keep is true, the oldest first.
func (v *view) matchingRules(keep func(*Rule) bool) (list []Rule) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.mirror.Data().rules {
		if keep(&r) {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, compareByCreation)
	return list
}

// isDuplicate reports whether a notice with this key is waiting, or was sent within its dedupe window. If not, revision
// is the one that a new notice must replace.
func (v *view) isDuplicate(key string, now time.Time) (known bool, revision uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	t := v.mirror.Data().notices[key]
	return t.lane != "" || t.sent && t.dedupeUntil.After(now), t.revision
}

func (v *view) sent(key string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mirror.Data().notices[key].sent
}

func (v *view) givenUp(key string) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mirror.Data().notices[key].givenUp
}

// isFull reports whether a receiver's queue has no room for another message. Messages about final failures (givenUp)
// may use finalFailureReserve.
func (v *view) isFull(lane string, givenUp bool) bool {
	reserve := givenUp && v.countWaiting() < finalFailureReserve
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.mirror.Data()
	if reserve {
		return len(c.notices) >= maxNotices+finalFailureReserve
	}
	return len(c.notices) >= maxNotices || len(c.waiting[lane]) >= maxWaitingPerReceiver
}

// rule returns the rule with an id, or a zero Rule if it was removed. read is false while the view is not synced.
func (v *view) rule(id string) (r Rule, read bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mirror.Data().rules[id], !v.mirror.AsOf().At.IsZero()
}

func (v *view) document(key string) document {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mirror.Data().documents[key]
}

func (v *view) documentsUnder(prefix string) (list [][]byte) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for key, d := range v.mirror.Data().documents {
		if strings.HasPrefix(key, prefix) {
			list = append(list, d.data)
		}
	}
	return list
}

// dueLanes returns the ids of the receivers that have a message due.
func (v *view) dueLanes(now time.Time) (due []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for lane, list := range v.mirror.Data().waiting {
		for _, n := range list {
			if !n.dueAt().After(now) {
				due = append(due, lane)
				break
			}
		}
	}
	return due
}

// next returns the oldest due message in a receiver's queue, or nil. Alerts of one incident keep their order: a pager
// that got "over" before "began" would never resolve the incident.
func (v *view) next(lane string, now time.Time) (first *notice) {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.mirror.Data()
	heads := map[string]*Alert{}
	for _, n := range c.waiting[lane] {
		if n.HoldUntil.After(now) {
			return nil
		}
		if a := n.Alert; a != nil && (heads[a.Incident] == nil || a.At.Before(heads[a.Incident].At)) {
			heads[a.Incident] = a
		}
	}
	for _, n := range c.waiting[lane] {
		if n.dueAt().After(now) || n.Alert != nil && n.Alert != heads[n.Alert.Incident] {
			continue
		}
		if first == nil || n.CreatedAt.Before(first.CreatedAt) {
			first = n
		}
	}
	return first
}

// countWaiting counts the unsent notices.
func (v *view) countWaiting() (n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, list := range v.mirror.Data().waiting {
		n += len(list)
	}
	return n
}

func (v *view) hasWaiting(lane string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.mirror.Data().waiting[lane]) > 0
}
