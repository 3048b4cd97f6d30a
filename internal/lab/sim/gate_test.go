package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"jetmesh/internal/lab/overlay"
)

// An oldFault is one that the product had.
type oldFault struct {
	name    string
	history string // in testdata; it fails with the fault, and passes without it
	// Each edit is a file, its text, and the replacement, in which @ stands for that text. The conditions FAULT and
	// SQL_FAULT are true while the fault is switched on, so that one build serves all faults.
	edits [][3]string
}

var oldFaults = []oldFault{
	{"followers use up their heads' allowance", "followers-use-up-their-heads-allowance", [][3]string{
		{"internal/outbox/relay/line_send.go", "queued && i > 0 &&", "!FAULT && @"}}},
	{"a call that outlasts its stream is overtaken", "call-outlasts-its-stream", [][3]string{
		{"internal/outbox/relay/line_strays.go", "if lostAt.IsZero() ||", "if FAULT || lostAt.IsZero() ||"}}},
	{"a failure from a lost stream lets followers pass", "failure-outlives-its-stream", [][3]string{
		{"internal/outbox/relay/settle.go", "(u.published_at < (select stream_created from {{schema}}.meta)) is not true else", "SQL_FAULT or @"}}},
	{"subscribing after a lost store moves the place", "subscribe-after-a-lost-store", [][3]string{
		{"internal/operator/topics/subscribe.go", "!known && len(reports) == 0:", "!FAULT && @"}}},
	{"an edited event's dead letter can be replayed", "dead-letter-of-an-edited-event", [][3]string{
		{"internal/operator/deadletter.go", "checkReplaced(OpReplay, row, rec); ours", "@ && !FAULT"},
		{"internal/operator/deadletter.go", "if isReplacement(rec) {", "if !FAULT && isReplacement(rec) {"}}},
	{"a process without a slot keeps its events", "starved-process-gets-its-event-back", [][3]string{
		{"internal/engine/limiter/permits.go", "starved = time.Since", "starved = !FAULT && time.Since"}}},
	{"handlers start during a pause", "pause-during-a-freeze", [][3]string{
		{"internal/engine/consume/pausegate.go", "\treturn left > 0\n", "\treturn FAULT || left > 0\n"}}},
	{"an outage of Postgres costs attempts", "outage-of-postgres-costs-no-attempt", [][3]string{
		{"internal/outbox/inbox/outage.go", "away := !db.Shared() &&", "@ !FAULT &&"}}},
	{"an earlier success answers for a refill", "refill-is-killed-after-an-earlier-success", [][3]string{
		{"internal/engine/consume/record.go", "rec.Generation < a.event.Generation && rec.Closed() {", "!FAULT && @"}}},
	{"an open transaction holds up all due events", "open-transaction-has-a-due-key", [][3]string{
		{"internal/outbox/relay/maintain_schedule.go", "exception when lock_not_available then", "@ if SQL_FAULT then raise; end if;"}}},
	{"held events overtake an edited head", "edit-of-an-event-that-holds-others", [][3]string{
		{"internal/operator/replace.go", "r.row.Status != store.StatusSkipped {", "!FAULT && @"}}},
	{"an event keeps its number although another commits first", "event-is-written-first-and-commits-last", [][3]string{
		{"internal/outbox/schema/migrations/0060_one_order.up.sql", "not moves and behind is null", "SQL_FAULT or @"}}},
	{"a written event does not wait for a published one", "write-follows-a-publish", [][3]string{
		{"internal/outbox/schema/migrations/0060_one_order.up.sql", "has_topics then", "not SQL_FAULT and @"}}},
	{"a later event leaves a debounced one waiting", "event-follows-a-debounced-one", [][3]string{
		{"internal/outbox/schema/migrations/0060_one_order.up.sql", "has_debounced and current_setting", "not SQL_FAULT and @"}}},
	{"held events stay when the hold is switched off", "hold-is-switched-off", [][3]string{
		{"internal/outbox/relay/route_watcher.go", "return l.refreshDurablesLocked(ctx, info, l.routes.withOwnersOf(", "if FAULT { return l.refreshDurablesLocked(ctx, info, l.routes.stale()) }; @"}}},
	{"a flow takes an event from long before it", "flow-begins-long-after-its-event", [][3]string{
		{"saga/flow/subscription.go", "return time.Now().Add(-clockskew.FlowSubscription)", "if FAULT { return time.Time{} }; @"},
		{"saga/flow/subscription.go", "return oldest.CountsFrom().Add(-clockskew.FlowSubscription)", "if FAULT { return oldest.StartedAt.Add(-time.Hour) }; @"},
		{"internal/flows/flowstate/event.go", "return !committedBy.IsZero() &&", "@ !FAULT &&"}}},
	{"refused notes cost attempts", "refused-notes-cost-no-attempt", [][3]string{
		{"internal/outbox/inbox/outage.go", "!away && !slices.Contains(refusals, ", "!away && FAULT || @"}}},
	{"unsubscribing ends a declared retention", "unsubscribe-keeps-a-declared-retention", [][3]string{
		{"internal/outbox/topiclog/report.go", "and (not s.removed or s.changed_at", "and (not s.removed or not SQL_FAULT and s.changed_at"}}},
	{"a handler is not told its last attempt", "handler-knows-its-last-attempt", [][3]string{
		{"internal/engine/consume/call.go", "MaxAttempts: last,", "MaxAttempts: map[bool]int{false: last}[FAULT],"}}},
	{"a reset that is repeated after a deploy empties nothing", "reset-is-repeated-after-a-deploy", [][3]string{
		{"internal/operator/topics/rebuild_reset.go", "!slices.ContainsFunc(processes, isNew), err", "FAULT || @"}}},
	{"a skipped reply does not flag its flow", "reply-to-a-flow-is-skipped", [][3]string{
		{"internal/operator/flowskips.go", "if len(ids) == 0 {", "if FAULT || len(ids) == 0 {"}}},
	{"a new timing applies to the times of an outage", "schedule-changes-during-an-outage", [][3]string{
		{"internal/recurring/former.go", "range former {", "@ if FAULT { break }"}}},
	{"a resume drops the times that were overdue", "schedule-is-paused-while-overdue", [][3]string{
		{"internal/recurring/store.go", "next_at > now() + ahead then '[]'", "SQL_FAULT or @"}}},
	{"a wait ends with a copy that a reset has superseded", "wait-meets-a-reset", [][3]string{
		{"internal/outbox/progress/read.go", "err = discountSuperseded(ctx, db, schema, found)", "if !FAULT { @ }"}}},
	{"a relay's restart skips an occurrence", "restart-skips-an-occurrence", [][3]string{
		{"internal/outbox/recurrer/recurrer.go", "isDue && d.skipUnsettled", "!FAULT && @"}}},
	{"an erasure ends a schedule's pause", "erasure-keeps-a-schedule-paused", [][3]string{
		{"admin/internal/erase/recurring.go", "where name = $1 and paused", "@ and not SQL_FAULT"}}},
	{"hanging calls hold every slot", "tenants-whose-calls-hang", [][3]string{
		{"internal/engine/consume/fair_slots.go", "!s.sharesLocked() || s.surplus.overflows", "FAULT || @"}}},
	{"an ordered subscriber goes on after a restore", "restore-under-running-services", [][3]string{
		{"internal/engine/consume/repairs.go", "s.Ordered || runsFlows", "!FAULT && (@)"}}},
	{"a new order is dropped for a lost one's key", "order-number-is-issued-again", [][3]string{
		{"internal/engine/consume/clash.go", "isClash, err := d.clashesWith(ctx, (*action.Digest)(earlier.Digest))", "if FAULT { return nil }; @"}}},
	{"the follow-up of a replayed clash is dropped", "key-is-used-again-after-a-purge", [][3]string{
		{"internal/engine/consume/clash.go", `d.runSuffix == ""`, "FAULT || @"}}},
	{"the follow-up of another aggregate's key is dropped", "key-goes-to-another-aggregate", [][3]string{
		{"internal/engine/consume/clash.go", "earlier.Digest == nil", "FAULT || @"}}},
	{"a replay of an unsent event reaches no listener", "skipped-event-is-replayed-for-its-listeners", [][3]string{
		{"internal/outbox/tapcopy/replayed.go", "if len(rows) == 0 {", "if FAULT || len(rows) == 0 {"}}},
	{"a reused key hides a vanished event", "reused-key-hides-a-vanished-event", [][3]string{
		{"internal/operator/recovery/writtenagain.go", "e.WrittenAgain = s.Payload == \"\" ||", "@ FAULT ||"}}},
}

// faultVariable has the history's name of the fault that is switched on. It is set in every process of the gate's build.
const faultVariable = "JETMESH_SIM_FAULT"

func (f oldFault) file() string { return filepath.Join("testdata", f.history+".txt") }

// overlayOldFaults returns the overlay for a build that has all old faults, each switched off.
func overlayOldFaults(dir string) (string, error) {
	var edits []overlay.Edit
	imported := map[string]bool{}
	for _, f := range oldFaults {
		inGo := fmt.Sprintf("(faultos.Getenv(%q) == %q)", faultVariable, f.history)
		inSQL := fmt.Sprintf("(current_setting('sim.fault', true) is not distinct from '%s')", f.history)
		for _, e := range f.edits {
			file := filepath.Join("../../..", e[0])
			text := strings.NewReplacer("@", e[1], "SQL_FAULT", inSQL, "FAULT", inGo).Replace(e[2])
			edits = append(edits, overlay.Edit{File: file, Old: e[1], New: text})
			if strings.Contains(text, inGo) && !imported[file] {
				imported[file] = true
				edits = append(edits, overlay.Edit{File: file, Old: "\nimport ", New: "\nimport faultos \"os\"; import "})
			}
		}
	}
	return overlay.Write(dir, edits...)
}

func TestOldFaultsCanBePutBack(t *testing.T) {
	if _, err := overlayOldFaults(t.TempDir()); err != nil {
		t.Error(err)
	}
	for _, f := range oldFaults {
		if len(readHistory(f.file())) == 0 {
			t.Errorf("%s: its history is empty", f.name)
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
