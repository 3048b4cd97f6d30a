package audit

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/text/clip"
	"jetmesh/mesh"
)

// Log is the log of operators' actions, in the stream MESH_AUDIT. An action begins only after its entry is stored. A
// second entry records the outcome. Entries hold no payload and no secret. Methods are safe for concurrent use.
type Log struct {
	m    *mesh.Mesh
	Now  func() time.Time
	Copy *Copy // may be nil
}

// NewLog returns the audit log of a mesh.
func NewLog(m *mesh.Mesh) *Log { return &Log{m: m, Now: time.Now} }

const (
	OutcomeOK      = "ok"
	OutcomeRefused = "refused"
	OutcomeFailed  = "failed"
	OutcomeBegun   = "begun" // marks an action's first entry; lists never show this value

	// unfinishedAfter is how long an action may lack its outcome entry. After that, its process is assumed to have
	// died, and the action is listed as failed.
	unfinishedAfter = time.Minute
	codeUnfinished  = "unfinished"

	writeTimeout = 2 * time.Second
)

// subjectToken turns an actor's name into a valid token of a NATS subject.
func subjectToken(name string) string {
	if name == "" {
		return "nobody"
	}
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:8])
}

// Write appends an entry to the log, and waits for the ack.
func (a *Log) Write(ctx context.Context, e client.AuditEntry) error { return a.publish(ctx, e) }

func (a *Log) publish(ctx context.Context, e client.AuditEntry, opts ...jetstream.PublishOpt) error {
	e.Target = clip.Text(e.Target, 256)
	e.Reason = clip.Text(e.Reason, 1024)
	e.Remote = clip.Text(e.Remote, 64)
	data, err := json.Marshal(e)
	if err != nil {
		return fmt.Errorf("admin: encode audit entry: %w", err)
	}
	// The entry is written even if the request has timed out.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	msg := &nats.Msg{Subject: a.m.Names.AuditSubject(subjectToken(e.Actor), string(e.Outcome)), Data: data}
	if _, err := a.m.JetStream().PublishMsg(ctx, msg, append(opts, jetstream.WithRetryAttempts(0))...); err != nil {
		return fmt.Errorf("admin: write audit entry: %w", err)
	}
	if e.Outcome != OutcomeBegun { // the action does not wait for Postgres
		a.Copy.add(ctx, &e, data)
	}
	return nil
}

// A Filter selects entries. An entry must match every field that is set.
type Filter struct {
	Actor, Target, Outcome string
	From, To               time.Time // From is inclusive, To is exclusive
}

const (
	firstBatch       = 256    // entries in a scan's first read; each further read is four times as large
	MaxBatch         = 16_384 // limit on the entries in one read
	MaxScan          = 50_000 // entries scanned for one page; at this limit the page ends early, with a cursor
	outcomeLookahead = 512    // newer entries that are searched for the outcomes of a page's actions
	readTimeout      = 5 * time.Second
)

// List returns a page of entries, newest first. limit is 1 to 200. If MaxScan entries hold too few matches, the page is
// short or empty although there is a next cursor.
func (a *Log) List(ctx context.Context, f Filter, limit int, cursor string) (page []client.AuditEntry, next string, err error) {
	c := pageCursor{Version: 1, Before: math.MaxUint64, Lost: lastKey, Filter: f.hash()}
	if cursor != "" {
		if c, err = f.parseCursor(cursor); err != nil {
			return nil, "", err
		}
	}
	ended := map[string]bool{} // request ids of the actions whose outcome entry was seen
	page, before, err := a.listStream(ctx, f, limit, c.Before, ended)
	if err != nil {
		return nil, "", err
	}
	page = merge(page, before, a.listLost(ctx, f, limit, c.Lost, ended), limit, &c)
	if c.Before > 1 || c.Lost != firstKey {
		data, _ := json.Marshal(c)
		next = base64.RawURLEncoding.EncodeToString(data)
	}
	return page, next, nil
}

// listStream returns a page of the stream's entries, and the sequence before which the list continues, or 1 at its end.
func (a *Log) listStream(ctx context.Context, f Filter, limit int, before uint64, ended map[string]bool) (page []client.AuditEntry, next uint64, err error) {
	s, err := a.m.JetStream().Stream(ctx, a.m.Names.AuditStream())
	if err != nil {
		return nil, 0, fmt.Errorf("admin: open the audit log: %w", err)
	}
	state := s.CachedInfo().State
	if state.FirstSeq, before, err = a.periodRange(ctx, f, state, min(before, state.LastSeq+1)); err != nil {
		return nil, 0, err
	}
	if before <= state.LastSeq {
		if err := a.Read(ctx, before, min(before+outcomeLookahead, state.LastSeq+1), func(e client.AuditEntry) {
			ended[e.RequestId] = ended[e.RequestId] || e.Outcome != OutcomeBegun
		}); err != nil {
			return nil, 0, err
		}
	}
	scanned := uint64(0)
	for window := uint64(firstBatch); before > state.FirstSeq && scanned < MaxScan; window = min(4*window, MaxBatch) {
		from := max(state.FirstSeq, before-min(window, before))
		var found []client.AuditEntry
		if err := a.Read(ctx, from, before, func(e client.AuditEntry) { found = append(found, e) }); err != nil {
			return nil, 0, err
		}
		slices.Reverse(found)
		for _, e := range found {
			if e, ok := a.listed(e, ended); ok && f.matches(e) {
				if len(page) == limit {
					return page, uint64(page[limit-1].Seq), nil
				}
				page = append(page, e)
			}
		}
		scanned += before - from
		before = from
	}
	if before > state.FirstSeq {
		return page, before, nil
	}
	return page, 1, nil
}

// Since returns the matching entries since a time, newest first. Each entry's At is the time when its action began.
// Since scans at most MaxScan entries; whole reports whether they covered the period.
func (a *Log) Since(ctx context.Context, since time.Time, matches func(*client.AuditEntry) bool) (list []client.AuditEntry, whole bool, err error) {
	s, err := a.m.JetStream().Stream(ctx, a.m.Names.AuditStream())
	if err != nil {
		return nil, false, fmt.Errorf("admin: open the audit log: %w", err)
	}
	state := s.CachedInfo().State
	ended, places := map[string]bool{}, map[string]int{} // by request id: whether an action has ended, and its index in the list
	since = since.Add(-unfinishedAfter)                  // allows for clock skew between servers
	add := func(e client.AuditEntry) {
		if at, known := places[e.RequestId]; known && e.Outcome == OutcomeBegun {
			list[at].At = e.At
		}
		if e, ok := a.listed(e, ended); ok && matches(&e) {
			places[e.RequestId] = len(list)
			list = append(list, e)
		}
	}
	before, scanned := state.LastSeq+1, uint64(0)
	for window := uint64(firstBatch); !whole && before > state.FirstSeq && scanned < MaxScan; window = min(4*window, MaxBatch) {
		from := max(state.FirstSeq, before-min(window, before))
		var found []client.AuditEntry
		if err := a.Read(ctx, from, before, func(e client.AuditEntry) { found = append(found, e) }); err != nil {
			return nil, false, err
		}
		for _, e := range slices.Backward(found) {
			if e.At.Before(since) && !e.Late {
				whole = true
				break
			}
			add(e)
		}
		scanned += before - from
		before = from
	}
	inStream := len(list)
	rest := a.eachLost(ctx, lastKey, since, func(_ string, e client.AuditEntry) bool {
		add(e)
		return true
	})
	if len(list) > inStream {
		slices.SortStableFunc(list, func(a, b client.AuditEntry) int { return b.At.Compare(a.At) })
	}
	return list, (whole || before <= state.FirstSeq) && rest == firstKey, nil
}

// listed picks the entry that a list shows for an action: its outcome, or its start if it never ended. It reports false
// for the action's other entries.
func (a *Log) listed(e client.AuditEntry, ended map[string]bool) (client.AuditEntry, bool) {
	if e.Outcome != OutcomeBegun {
		repeated := ended[e.RequestId] && IsSession(e.Action) // a retry after a lost ack stored the entry twice
		ended[e.RequestId] = true
		return e, !repeated
	}
	if ended[e.RequestId] || a.Now().Sub(e.At) < unfinishedAfter {
		return e, false
	}
	e.Outcome = OutcomeFailed
	e.Code = codeUnfinished
	return e, true
}

func (f Filter) matches(e client.AuditEntry) bool {
	return (f.Actor == "" || f.Actor == e.Actor) && (f.Target == "" || f.Target == e.Target) && (f.Outcome == "" || f.Outcome == string(e.Outcome)) &&
		!e.At.Before(f.From) && (f.To.IsZero() || e.At.Before(f.To))
}

// Read calls fn, in order, for each entry whose sequence is at least from and less than before.
func (a *Log) Read(ctx context.Context, from, before uint64, fn func(client.AuditEntry)) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	err := source(a.m).ReadLog(ctx, from, before, func(msg *streamread.Message) {
		var e client.AuditEntry
		if json.Unmarshal(msg.Data, &e) == nil {
			e.Seq = int64(msg.Seq)
			e.DryRun = e.DryRun || wasPreview(&e)
			fn(e)
		}
	})
	if err != nil {
		return fmt.Errorf("admin: read the audit log: %w", err)
	}
	return nil
}

func source(m *mesh.Mesh) streamread.Source {
	return streamread.Source{JS: m.JetStream(), Stream: m.Names.AuditStream(), Subject: m.Names.AuditSubject("*", "*")}
}

type pageCursor struct {
	Version int    `json:"v"`
	Before  uint64 `json:"s"`
	Lost    string `json:"l"` // the key before which the lost entries continue
	Filter  []byte `json:"f"`
}

func (f Filter) hash() []byte {
	// The hash leaves out From and To: a period such as "the last hour" moves between two pages, and a cursor is valid
	// in any period.
	sum := sha256.Sum256([]byte(strings.Join([]string{f.Actor, f.Target, f.Outcome}, "\x00")))
	return sum[:8]
}

func (f Filter) parseCursor(text string) (pageCursor, error) {
	c := pageCursor{Lost: lastKey}
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err == nil {
		err = json.Unmarshal(data, &c)
	}
	switch {
	case err != nil || c.Version != 1 || c.Before < 1 || c.Lost == "" || strings.Trim(c.Lost, "0123456789abcdef") != "":
		return c, problem.ErrCursor
	case !slices.Equal(c.Filter, f.hash()):
		return c, fmt.Errorf("%w, with this filter", problem.ErrCursor)
	}
	return c, nil
}

// ErrUnavailable means that an action was refused because its audit entry could not be stored.
var ErrUnavailable = errors.New("admin: the audit log cannot be written, so the action is refused: NATS is unreachable or slow, or the stream is missing")
