package audit

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"jetmesh/admin/client"
)

// These keys sort before and after those of all entries.
const (
	firstKey = "0"
	lastKey  = "9"
)

// entry decodes the entry. Its Seq is negative, because the stream has given its sequence to another entry.
func (l lostEntry) entry() (e client.AuditEntry) {
	_ = json.Unmarshal([]byte(l.Document), &e) // it was decoded before it was copied
	hash, _ := strconv.ParseInt(l.Key[len(l.Key)-12:], 16, 64)
	e.Seq = -hash
	e.DryRun = e.DryRun || wasPreview(&e)
	return e
}

// eachLost calls fn for the lost entries before a key and since a time, newest first, until fn returns false. It returns
// the key before which a further scan continues, or firstKey at the end.
func (a *Log) eachLost(ctx context.Context, before string, since time.Time, fn func(key string, e client.AuditEntry) bool) (next string) {
	for scanned, window := 0, firstBatch; before != firstKey && scanned < MaxScan; window = min(4*window, MaxBatch) {
		found := a.Copy.readLost(ctx, selectLostBefore, before, window)
		for _, l := range found {
			e := l.entry()
			if e.At.Before(since) {
				return firstKey
			}
			if !fn(l.Key, e) {
				return before
			}
			before = l.Key
		}
		if len(found) < window {
			return firstKey
		}
		scanned += window
	}
	return before
}

// A lostPage holds the lost entries that a page may show.
type lostPage struct {
	entries []client.AuditEntry
	keys    []string
	next    string // as from eachLost
}

func (a *Log) listLost(ctx context.Context, f Filter, limit int, before string, ended map[string]bool) (p lostPage) {
	if !f.To.IsZero() {
		before = min(before, timeKey(f.To.Add(time.Microsecond)))
	}
	if before != firstKey && before != lastKey {
		for _, l := range a.Copy.readLost(ctx, selectLostFrom, before, outcomeLookahead) {
			e := l.entry()
			ended[e.RequestId] = ended[e.RequestId] || e.Outcome != OutcomeBegun
		}
	}
	p.next = a.eachLost(ctx, before, f.From, func(key string, e client.AuditEntry) bool {
		e, shown := a.listed(e, ended)
		if !shown || !f.matches(e) {
			return true
		}
		if len(p.entries) == limit {
			return false
		}
		p.entries = append(p.entries, e)
		p.keys = append(p.keys, key)
		return true
	})
	return p
}

// merge fills a page with the newest entries of both lists, and moves the cursor past them. A list with unread entries
// ends the page when it runs out. streamNext is the sequence before which the stream's list continues, or 1 at its end.
func merge(stream []client.AuditEntry, streamNext uint64, lost lostPage, limit int, c *pageCursor) (page []client.AuditEntry) {
	for len(page) < limit {
		hasStream, hasLost := len(stream) > 0, len(lost.entries) > 0
		if !hasStream && (streamNext > 1 || !hasLost) || !hasLost && lost.next != firstKey {
			break
		}
		if !hasLost || hasStream && !stream[0].At.Before(lost.entries[0].At) {
			page = append(page, stream[0])
			stream = stream[1:]
			continue
		}
		page = append(page, lost.entries[0])
		c.Lost = lost.keys[0]
		lost.entries = lost.entries[1:]
		lost.keys = lost.keys[1:]
	}
	c.Before = streamNext
	if len(stream) > 0 {
		c.Before = uint64(stream[0].Seq) + 1
	}
	if len(lost.entries) == 0 {
		c.Lost = lost.next
	}
	return page
}
