package topiclog

// ProbeColumns are the log's part of the relay's probe, for the fields of [Findings]. $1 is [Log.Bloated]; the two
// columns that are slow then are null.
const ProbeColumns = `
	case when not $1::boolean then (select seq from {{schema}}.topic_event where position is null order by seq limit 1) is not null end,
	case when not $1::boolean then (select coalesce(sum(xmin::text::bigint), 0)::bigint from {{schema}}.topic) end,
	(` + selectNextDue + ` < 1) is true`

// Findings are what a probe has seen of the log. A nil field is unknown.
type Findings struct {
	Unnumbered   *bool  // an event awaits its position
	TypesVersion *int64 // changes with any row of table topic
	Due          *bool  // a scheduled event is due within a second
}

// Bloated reports whether the log's tables are slow to search from their start, as while an old snapshot is open.
func (l *Log) Bloated() bool { return l.bloated.Load() }

// Probed wakes the loops that may have work. It wakes the live loop only if poll is true.
func (l *Log) Probed(f Findings, poll bool) {
	if poll && (f.Unnumbered == nil || *f.Unnumbered) {
		l.wakeLive.Send()
	}
	if f.Due == nil || *f.Due {
		l.wakeSchedule.Send()
	}
	r := &l.reports
	if f.TypesVersion == nil || *f.TypesVersion != r.typesVersion {
		r.changed.Store(true)
	}
	if f.TypesVersion != nil {
		r.typesVersion = *f.TypesVersion
	}
}
