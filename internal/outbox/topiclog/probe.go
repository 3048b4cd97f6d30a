package topiclog

// ProbeColumns are the log's part of the relay's probe, for the fields of [Findings].
const ProbeColumns = `
	(select seq from {{schema}}.topic_event where position is null order by seq limit 1) is not null,
	(select coalesce(sum(xmin::text::bigint), 0)::bigint from {{schema}}.topic),
	(` + selectNextDue + ` < 1) is true`

// Findings are what a probe has seen of the log.
type Findings struct {
	Unnumbered   bool  // an event awaits its position
	TypesVersion int64 // changes with any row of table topic
	Due          bool  // a scheduled event is due within a second
}

// Unknown stands for a probe that did not run. It wakes every loop.
var Unknown = Findings{Unnumbered: true, TypesVersion: -1, Due: true}

// Probed wakes the loops that may have work. It wakes the live loop only if poll is true.
func (l *Log) Probed(f Findings, poll bool) {
	if poll && f.Unnumbered {
		l.wakeLive.Send()
	}
	if f.Due {
		l.NotifyDue()
	}
	if f == Unknown || f.TypesVersion != l.reports.typesVersion {
		l.reports.changed.Store(true)
	}
	l.reports.typesVersion = f.TypesVersion
}

// NotifyDue tells the log that a scheduled event may be due.
func (l *Log) NotifyDue() { l.wakeSchedule.Send() }
