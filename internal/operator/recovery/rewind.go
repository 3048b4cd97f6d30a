package recovery

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/anydriver"
)

// A database that only publishes has no mark. Its relay's lease shows a restore instead, until a relay has run there again.
// That relay stores the period. An operator's command may come first, so it stores what it has seen too, for later runs
// and for the outbox's subscribers.

// A rewind is the period whose events an outbox has lost in its latest restores. It is stored; keep its JSON.
type rewind struct {
	marks.Period
	Accepted bool `json:"accepted,omitempty"`
}

// isReported says whether the outbox's own report still mentions the rewind.
func (r rewind) isReported(now time.Time) bool {
	return !r.Accepted && now.Sub(r.NoticedAt) < marks.ReportRetention
}

// with adds a period that was just found, which may be zero.
func (r rewind) with(found marks.Period) rewind {
	switch {
	case found.Since.IsZero(), r.Covers(found):
		return r
	case r.Accepted && r.Covers(marks.Period{Since: found.Since, Until: found.Since}) && found.Until.Before(r.NoticedAt):
		return rewind{Period: r.Including(&found), Accepted: true} // the same restore: NATS records a lease only once a minute
	case r.isReported(found.NoticedAt):
		found = found.Including(&r.Period)
	}
	return rewind{Period: found}
}

// selectLastLease returns when the database last saw its relay work, if that was before the lease $1, $2 that NATS has.
// A lease ends $3 seconds after its renewal.
const selectLastLease = `
select (select coalesce(lease_until - $3::float8 * interval '1 s', (select created_at from {{schema}}.outbox order by seq desc limit 1), stream_created)
	from {{schema}}.meta where stream_created is not null and (lease_epoch < $1 or lease_epoch = $1 and lease_until < $2::timestamptz - interval '5 s'))`

func (s *survey) bucket() *kv.Bucket { return engine.Of(s.op.Mesh).Registry.Checkpoints.Bucket }

// source returns the current source id of the database's own outbox.
func (s *survey) source() string {
	if len(s.mark.Sources) == 0 {
		return ""
	}
	return s.mark.Sources[len(s.mark.Sources)-1]
}

// readRewinds reads the stored rewinds, and adds what the database's lease shows.
func (s *survey) readRewinds(ctx context.Context) (err error) {
	if s.rewinds, err = kv.Under[rewind](ctx, s.bucket(), string(floors.Rewind)); err != nil {
		return err
	}
	noticed, err := s.store.Rewinds(ctx)
	if err != nil {
		return err
	}
	for source, r := range noticed.Outboxes {
		if r.Alarming() { // it is reported for as long as nobody has seen it
			r.Proven.NoticedAt = s.op.Mesh.Now().UTC()
		}
		s.rewinds[source] = s.rewinds[source].with(r.Proven)
		s.unreviewed = s.unreviewed || source == s.source() && r.Alarming()
	}
	var since *time.Time
	recorded := s.outboxes[s.source()].recorded
	args := []any{recorded.Epoch, recorded.LeaseEnd, engine.Of(s.op.Mesh).Bus.Tuning.Lease.Seconds()}
	if err := s.keeper.DB.QueryRow(ctx, selectLastLease, args, &since); err != nil {
		return fmt.Errorf("read the relay's lease: %w", err)
	}
	if since != nil {
		s.rewinds[s.source()] = s.rewinds[s.source()].with(marks.Period{Since: since.UTC(), Until: recorded.LeaseEnd, NoticedAt: s.op.Mesh.Now().UTC()})
	}
	return nil
}

// NoteVanished stores the period in which the operator's database has lost events, if it has, and ends its outbox's alarm.
func NoteVanished(ctx context.Context, op operator.Operator, v Vanished) error {
	s := newSurvey(op)
	if err := s.read(ctx, Options{}); err != nil {
		return err
	}
	if v.Count > 0 || v.Trimmed {
		v.sent.NoticedAt = op.Mesh.Now().UTC()
		return s.storeRewind(ctx, s.rewinds[s.source()].with(v.sent))
	}
	return s.review(ctx)
}

// storeRewind ends the alarm also without a period, since the relay may find the loss only later.
func (s *survey) storeRewind(ctx context.Context, r rewind) error {
	if !r.Since.IsZero() {
		if err := s.bucket().Set(ctx, floors.Rewind.Key(s.source()), r); err != nil {
			return err
		}
	}
	return s.review(ctx)
}

// review ends the outbox's alarm. The database gets the time first, so that a relay can tell from it whether a loss came
// before the review or after it. If the database refuses that, the next loss that a relay finds raises the alarm.
func (s *survey) review(ctx context.Context) error {
	db := databaseOf(s.op)
	now := s.op.Mesh.Now().Add(time.Microsecond - 1).Truncate(time.Microsecond) // as Postgres stores it
	_, err := db.Exec(ctx, db.schema.SQL(`update {{schema}}.meta set reviewed_at = $1`), now)
	code := anydriver.SQLState(err)
	if err != nil && code != pgerrcode.ReadOnlySQLTransaction && code != pgerrcode.InsufficientPrivilege {
		return fmt.Errorf("note that the vanished events were listed: %w", err)
	}
	return s.store.Review(ctx, s.source(), now)
}

// wentBackToo reports whether another outbox has itself lost events whose effects a loss may have taken.
func (s *survey) wentBackToo(l *marks.Loss, source string) bool {
	r, found := s.rewinds[source]
	p := l.Parts[source]
	lost := p.Proven && r.Since.Before(l.Until)
	skipped := p.Reopened != nil && r.Since.Before(p.Reopened.Fence.At) // an ordered owner awaits those events from their rows
	return found && (lost || skipped) && r.Until.After(l.Since) && !slices.Contains(s.mark.Sources, source)
}
