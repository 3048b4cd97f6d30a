package topiclog

import (
	"fmt"
	"time"

	"jetmesh/internal/sharedpayload"
)

// sharesPayload returns the SQL expression for column shares_payload of a new copy of event e. The parameters from $n on
// are [Log.shareArgs].
//
// A copy shares only if the log should outlast it, because returning a payload costs more than keeping it. An id that
// begins with zeros is a counter, by whose prefix no trigger could find the copies quickly.
func sharesPayload(n int) string {
	return fmt.Sprintf(`case when %s and e.numbered_at > $%d::timestamptz and (e.event_type = any($%d::text[])) is true <> $%d::bool
		and left(e.id::text, 8) <> '00000000' then true end`, sharedpayload.IsOnce, n, n+1, n+2)
}

func (l *Log) shareArgs() []any {
	var exceptions []string
	if s := l.Metrics.status.Load(); s != nil {
		exceptions = s.unusual
	}
	return []any{l.Mesh.Now().Add(-l.shareMargin()), exceptions, l.outlastsCopies(l.Retention)}
}

// outlastsCopies reports whether the copies of a type with this retention may share. 0 means forever.
func (l *Log) outlastsCopies(retention time.Duration) bool {
	return retention == 0 || retention >= l.CopyRetention
}

// shareMargin is the time that a copy has to be handled and purged. The log keeps a shared payload for that much longer
// than the copies' retention.
func (l *Log) shareMargin() time.Duration { return min(l.CopyRetention/3, time.Hour) }

// purgedAfter returns the SQL expression for the age at which an event with the retention r.kept is purged. The
// parameters from $n on are [Log.purgedAfterArgs].
func purgedAfter(n int) string {
	return fmt.Sprintf(`case when r.kept >= $%d::float8 * interval '1 s' and %s then greatest(r.kept, $%d::float8 * interval '1 s') else r.kept end`,
		n, sharedpayload.IsOnce, n+1)
}

func (l *Log) purgedAfterArgs() []any {
	return []any{l.CopyRetention.Seconds(), (l.CopyRetention + l.shareMargin()).Seconds()}
}
