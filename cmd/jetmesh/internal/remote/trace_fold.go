package remote

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

// A traceLine is one item of a trace, a run of identical attempts, or a planned retry.
type traceLine struct {
	at                                          time.Time
	kind, status, subscription, summary, record string

	first, last int // first and last attempt number; 0 if the item is not an attempt
	lastAt      time.Time
	displayText string // replaces summary on a terminal
}

var (
	attemptNumber = regexp.MustCompile(`\battempt (\d+)`)
	// varyingText matches the parts that differ between otherwise identical failures: attempt numbers, durations and
	// batch ids.
	varyingText = regexp.MustCompile(`\battempt \d+|\b(?:[\d.]+(?:[nµm]?s|m|h))+\b|\bbatch_[0-9a-f]{32}\b`)
)

func traceLines(trace *client.Trace) (lines []traceLine) {
	for _, i := range trace.Items {
		l := traceLine{at: i.At, kind: string(i.Kind), status: i.Status, subscription: i.Subscription, summary: i.Summary, record: cmp.Or(i.EventId, i.CommandId, i.SagaId)}
		l.displayText, _ = i.Details["displayText"].(string)
		if m := attemptNumber.FindStringSubmatch(l.summary); m != nil && slices.Contains([]string{"attempt", "command-attempt", "webhook-delivery"}, l.kind) {
			l.first, _ = strconv.Atoi(m[1])
			l.last = l.first
		}
		lines = append(lines, l)
	}
	return lines
}

// foldAttempts joins a record's consecutive attempts at one subscription that failed the same way. An operator's action
// ends a run.
func foldAttempts(lines []traceLine) (folded []traceLine) {
	type chain struct{ record, subscription string }
	runs := map[chain]int{} // for each record and subscription, the index in folded of its last attempt
	for _, l := range mergeDeliveries(lines) {
		key := chain{l.record, l.subscription}
		switch at, open := runs[key]; {
		case l.kind == "audit":
			clear(runs)
		case l.first == 0:
		case open && folded[at].continuedBy(&l):
			folded[at].last = l.last
			folded[at].lastAt = l.at
			continue
		default:
			runs[key] = len(folded)
		}
		folded = append(folded, l)
	}
	for i := range folded {
		if l := &folded[i]; l.last > l.first {
			l.summary = strings.Replace(l.summary, fmt.Sprint("attempt ", l.first), fmt.Sprintf("attempts %d-%d", l.first, l.last), 1) + " (last at " + operate.Time(l.lastAt) + ")"
		}
	}
	return folded
}

// mergeDeliveries removes duplicates where a failure record and the webhook log report the same attempt. It keeps the
// log's line, which names the endpoint, at the earlier of the two positions.
func mergeDeliveries(lines []traceLine) (merged []traceLine) {
	type attempt struct {
		record, subscription string
		number               int
	}
	deliveries := map[attempt][]int{}
	for i, l := range lines {
		if key := (attempt{l.record, l.subscription, l.first}); l.kind == "webhook-delivery" {
			deliveries[key] = append(deliveries[key], i)
		}
	}
	done := make([]bool, len(lines))
	for i, l := range lines {
		if key := (attempt{l.record, l.subscription, l.first}); l.kind == "attempt" && len(deliveries[key]) > 0 {
			i = deliveries[key][0]
			deliveries[key] = deliveries[key][1:]
		}
		if !done[i] {
			done[i] = true
			merged = append(merged, lines[i])
		}
	}
	return merged
}

func (l *traceLine) continuedBy(next *traceLine) bool {
	return next.kind == l.kind && next.status == l.status && next.first == l.last+1 &&
		varyingText.ReplaceAllString(next.summary, "") == varyingText.ReplaceAllString(l.summary, "")
}

// nextAttempts lists the planned retries, earliest first.
func nextAttempts(trace *client.Trace, now time.Time) (lines []traceLine) {
	for _, i := range trace.Items {
		text, _ := i.Details["nextRetryAt"].(string)
		at, err := time.Parse(time.RFC3339, text)
		if err != nil {
			continue
		}
		summary := "next attempt in " + at.Sub(now).Round(time.Second).String()
		if late := now.Sub(at); late > time.Minute {
			summary = "next attempt has been due for " + late.Round(time.Second).String()
		} else if late > -time.Second {
			summary = "next attempt is due now"
		}
		l := traceLine{at: at, kind: "next-attempt", status: "pending", subscription: i.Subscription, summary: summary, record: cmp.Or(i.EventId, i.CommandId)}
		if i.Details["planned"] == true {
			l.displayText = "postponed; " + summary
		}
		lines = append(lines, l)
	}
	slices.SortStableFunc(lines, func(a, b traceLine) int { return a.at.Compare(b.at) })
	return lines
}
