package topiclog

import (
	"context"
	"fmt"
	"time"
)

// A floor is a seq below which the log has no unnumbered event, and never will. Searches for unnumbered events start
// there. While an old snapshot is open, the index topic_event_new keeps an entry for every event numbered since, and a
// search from the start of the index would visit them all.
//
// Transactions do not commit in the order of their seqs. But a writer takes its transaction id before its seq. So once
// a seq is visible, only transactions that are open at that moment can still commit a lower one. Only the live loop and
// [Log.Recover] use the floor, and never at the same time.
type floor struct {
	seq      int64
	sequence uint32 // filenode of the log's sequence; restarting the sequence changes it, which resets the floor

	next, nextXID int64 // the floor rises to next when every transaction below nextXID has ended

	numbered int       // events numbered since the latest call of findUnnumbered
	missed   bool      // the latest step found no event
	recheck  time.Time // when to search from seq 0 again, in case the sequence was set back
}

const (
	floorStep  = 200 // events numbered between two attempts to raise the floor
	minRecheck = time.Second
	// The pause between two searches from seq 0 is recheckFactor times the duration of the search, so they cost little.
	recheckFactor = 200

	sequenceFile = `pg_relation_filenode('{{schema}}.topic_event_seq_seq')`
)

// unnumbered returns the SQL condition for unnumbered events. Parameter $n is floor.seq, and $n+1 is floor.sequence.
func unnumbered(n int) string {
	return fmt.Sprintf(`position is null and seq >= case when `+sequenceFile+` = $%d::oid then $%d::bigint else 0 end`, n+1, n)
}

var firstUnnumbered = `
select e.seq, ` + sequenceFile + `, pg_snapshot_xmin(pg_current_snapshot())::text::bigint,
	case when e.seq is not null then pg_current_xact_id()::text::bigint else 0 end
from (select (select seq from {{schema}}.topic_event where ` + unnumbered(1) + ` order by seq limit 1) offset 0) e (seq)`

func (f *floor) recordStep(numbered int) {
	f.numbered += numbered
	f.missed = numbered == 0
}

// due reports whether the floor needs an update. The live loop then calls findUnnumbered even if it already expects an
// event.
func (f *floor) due() bool { return f.numbered >= floorStep || f.missed && time.Now().After(f.recheck) }

// findUnnumbered reports whether the log has an unnumbered event. It also raises the floor if it can.
func (l *Log) findUnnumbered(ctx context.Context) (found bool, err error) {
	f := &l.floor
	began := time.Now()
	from := f.seq
	if began.After(f.recheck) {
		from = 0
	}
	var first *int64
	var sequence uint32
	var oldestXID, xid int64
	if err := l.read(ctx, firstUnnumbered, []any{from, f.sequence}, []any{&first, &sequence, &oldestXID, &xid}, nil); err != nil {
		return false, err
	}
	if sequence != f.sequence {
		*f = floor{sequence: sequence}
	}
	f.numbered = 0
	f.missed = false
	if from == 0 {
		f.recheck = began.Add(max(minRecheck, recheckFactor*min(time.Since(began), time.Second)))
	}
	if f.nextXID != 0 && oldestXID > f.nextXID {
		f.seq = f.next
		f.nextXID = 0
	}
	if first == nil {
		return false, nil
	}
	f.seq = min(f.seq, *first)
	if f.nextXID == 0 || *first < f.next {
		f.next = *first
		f.nextXID = xid
	}
	return true, nil
}
