package sim

import (
	"fmt"
	"time"
)

// retention makes each retention a few minutes, and lets that much time pass.
var retention = feature{
	name: "retention",
	settings: map[string]string{
		"retention": "168h 1m 1m 2m", "inbox-margin": "500h 10s 2m", "stream-retention": "1h 20s 20s 90s", "topic-retention": "168h 1m 1m 2m",
	},
	ops:    []op{{"idle {55s|65s|100s|130s}", 2, func(w *world, l line) bool { time.Sleep(duration(l.target())); return len(w.events) > 0 }}},
	next:   map[string]string{"paused": "idle", "unhandled": "idle", "unrelayed": "idle", "exhausted": "idle", "declared": "idle"},
	finish: checkResidue,
}

func (s settings) inboxRetention() time.Duration {
	return s.duration("retention") + s.duration("inbox-margin")
}

// checkResidue: after the retention, nothing remains of settled events. A skipped command keeps its row for a replay.
func checkResidue(w *world) {
	kept := w.settings.duration("retention")
	if kept > time.Minute { // longer ones are there to differ, and would only take time here
		return
	}
	w.checks("residue", false)
	var left string
	for deadline := time.Now().Add(kept + restWithin); time.Now().Before(deadline); time.Sleep(20 * time.Second) {
		f := w.gather()
		left = ""
		for _, rows := range f.rows {
			for _, row := range filter(rows, settled) {
				if !w.carriesSkippedCommand(row) {
					left = fmt.Sprintf("the %s row of %s for %s", row.Status, row.TraceId, row.Consumer)
				}
			}
		}
		for _, letter := range f.letters {
			left = fmt.Sprintf("the dead letter of %s for %s", letter.TraceId, letter.Subscription)
		}
		if left == "" {
			return
		}
	}
	w.fail("residue", "relay", "%s outlasts its retention", left)
}
