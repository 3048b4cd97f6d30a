package sim

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"jetmesh/internal/lab/overlay"
)

// An oldFault is one that the product had. The search for it always draws the features that it concerns.
type oldFault struct {
	name, features string
	rules          string      // a regular expression for those that it should break
	edits          [][3]string // a file, its text, and the replacement
}

// A faultList says how many of its faults the search must catch.
type faultList struct {
	name   string
	faults []oldFault
	needed int
}

var faultLists = []faultList{{"chosen faults", chosenFaults, 13}, {"faults drawn by lot", drawnFaults, 7}}

var chosenFaults = []oldFault{
	{"a lease outlives a clean stop", "ordering,deploys", "late", [][3]string{
		{"internal/engine/consume/order_lease.go", "!errors.Is(err, errStaleLeaseWrite) {\n\t\t\treturn err", "true {\n\t\t\treturn err"}}},
	{"a failure from a lost stream lets followers pass", "ordering,failures,nats-wipes,losses", "order", [][3]string{
		{"outbox/internal/relay/settle.go", "then (u.published_at < (select stream_created from {{schema}}.meta)) is not true else", "then true else"}}},
	{"subscribing after a lost store moves the place", "topics,nats-wipes,deploys", "twice|repeated|late|stuck|lost|unwanted", [][3]string{
		{"outbox/topics/subscribe.go", "case !known && len(reports) == 0:", "case false:"}}},
	{"an ordered tap does not get commit order", "ordering,taps,losses", "order", [][3]string{
		{"outbox/internal/relay/route.go", "if !d.Ordered {", "if !d.Ordered || d.Kind != mesh.KindOwner {"}}},
	{"an edited event's dead letter can be replayed", "decisions", "overruled|uncorrected|twice|repeated", [][3]string{
		{"outbox/deadletter.go", "checkReplaced(OpReplay, row, rec); ours && err != nil {", "checkReplaced(OpReplay, row, rec); false {"},
		{"outbox/deadletter.go", "if isReplacement(rec) {", "if false {"}}},
	{"a process without a slot keeps its events", "limits,losses", "late|stuck|lost|unsettled|limit", [][3]string{
		{"internal/engine/consume/limit_permits.go", "starved = l.r.order == nil &&", "starved = false && l.r.order == nil &&"}}},
	{"handlers start during a pause", "pauses,failures,ordering", "pause", [][3]string{
		{"internal/engine/consume/pausegate.go", "\treturn left > 0\n", "\treturn true\n"}}},
	{"an outage of Postgres costs attempts", "postgres-restarts", "attempts", [][3]string{
		{"outbox/internal/inbox/outage.go", "away := !db.Shared() &&", "away := false && !db.Shared() &&"}}},
	{"an earlier success answers for a refill", "refills,failures,kills", "unrefilled", [][3]string{
		{"internal/engine/consume/settle.go", "rec.Status = meshtype.RecordStarted //", "_ = rec.Status //"}}},
	{"an open transaction holds up all due events", "scheduling,keys,lasting", "late|stuck|lost", [][3]string{
		{"outbox/internal/relay/maintain_schedule.go", "exception when lock_not_available", "exception when division_by_zero"}}},
	{"only one outbox refills an endpoint", "webhooks,outboxes,retention", "late|stuck|lost", [][3]string{
		{"admin/internal/hooktaps/outboxes.go", "if !o.Own && ", "if false && !o.Own && "}}},
	{"held events overtake an edited head", "ordering,decisions", "order", [][3]string{
		{"outbox/replace.go", "holds = durable.HoldOnFailure", "_ = durable"}}},
	{"held events stay when the hold is switched off", "ordering,failures", "late|stuck|lost|unsettled", [][3]string{
		{"outbox/internal/relay/route_watcher.go", "l.routes.withHolding(l.routes.stale())", "l.routes.stale()"}}},
	{"a flow takes an event from long before it", "flows,deploys", "foreign-event", [][3]string{
		{"saga/flow/subscription.go", "return time.Now().Add(-clockskew.FlowSubscription)", "return time.Time{}"},
		{"saga/flow/subscription.go", "return oldest.CountsFrom().Add(-clockskew.FlowSubscription)", "return oldest.StartedAt.Add(-12 * clockskew.FlowSubscription)"},
		{"internal/flows/flowstate/event.go", "return !committedBy.IsZero() &&", "return false &&"}}},
}

var drawnFaults = []oldFault{
	{"refused notes cost attempts", "refusals", "attempts", [][3]string{
		{"outbox/internal/inbox/outage.go", "slices.Contains(refusals, ", "slices.Contains(refusals[:0], "}}},
	{"unsubscribing ends a declared retention", "topics,retention", "purged", [][3]string{
		{"outbox/internal/topiclog/report.go", "and (not s.removed or s.changed_at", "and (not s.removed or false and s.changed_at"}}},
	{"a handler is not told its last attempt", "failures", "attempts", [][3]string{
		{"internal/engine/consume/call.go", "MaxAttempts: last,", "MaxAttempts: 0 * last,"}}},
	{"a reset that is repeated after a deploy empties nothing", "resets,deploys", "misinformed", [][3]string{
		{"outbox/topics/rebuild_reset.go", "return !slices.ContainsFunc(processes, isNew), err", "return true || !slices.ContainsFunc(processes, isNew), err"}}},
	{"a skipped reply does not flag its flow", "flows,decisions", "ignored-event", [][3]string{
		{"outbox/flowskips.go", "if len(ids) == 0 {", "if len(ids) >= 0 {"}}},
	{"a new timing applies to the times of an outage", "recurrence,deploys", "occurrence", [][3]string{
		{"internal/recurring/former.go", "range former {", "range former[:0] {"}}},
	{"a resume drops the times that were overdue", "recurrence,deploys", "occurrence", [][3]string{
		{"internal/recurring/store.go", "when next_at > now() + ahead then '[]'", "when true then '[]'"}}},
	{"a wait ends with a copy that a reset has superseded", "waits,resets,pauses", "wait", [][3]string{
		{"outbox/internal/progress/read.go", "err = discountSuperseded(ctx, db, schema, found)", "_ = discountSuperseded"}}},
	{"a relay's restart skips an occurrence", "recurrence,deploys", "occurrence", [][3]string{
		{"outbox/internal/relay/maintain_recurring.go", "if isDue && d.skipUnsettled", "if false && isDue && d.skipUnsettled"}}},
	{"an erasure ends a schedule's pause", "recurrence,erasure", "occurrence", [][3]string{
		{"admin/internal/erase/recurring.go", "where name = $1 and paused", "where name = $1 and false"}}},
}

func (f oldFault) overlay(dir string) (string, error) {
	var edits []overlay.Edit
	for _, e := range f.edits {
		edits = append(edits, overlay.Edit{File: filepath.Join("../../..", e[0]), Old: e[1], New: e[2]})
	}
	return overlay.Write(dir, edits...)
}

func TestOldFaultsCanBePutBack(t *testing.T) {
	for _, f := range slices.Concat(chosenFaults, drawnFaults) {
		if _, err := f.overlay(t.TempDir()); err != nil {
			t.Errorf("%s: %v", f.name, err)
		}
	}
}

// The report must not leave out a rule.
func TestEveryRuleCountsItsChecks(t *testing.T) {
	var source []byte
	for _, file := range must(filepath.Glob("*.go")) {
		source = append(source, must(os.ReadFile(file))...)
	}
	for _, rule := range regexp.MustCompile(`\.(?:fail|expect)\(("[a-z-]+")`).FindAllSubmatch(source, -1) {
		if !regexp.MustCompile(`\.checks\((map.*)?` + string(rule[1])).Match(source) {
			t.Errorf("nothing calls checks for the rule %s", rule[1])
		}
	}
}
