package sim

import (
	"path/filepath"
	"testing"

	"jetmesh/internal/lab/overlay"
)

// An oldFault is one that a release had. The search for it always draws the features that it concerns.
type oldFault struct {
	name, features string
	rules          string      // a regular expression for those that it should break
	edits          [][3]string // a file, its text, and the replacement
}

var oldFaults = []oldFault{
	{"a lease outlives a clean stop", "ordering,deploys", "handover", [][3]string{
		{"internal/engine/consume/order_lease.go", "!errors.Is(err, errStaleLeaseWrite) {\n\t\t\treturn err", "true {\n\t\t\treturn err"}}},
	{"a failure from a lost stream lets followers pass", "ordering,failures,nats-wipes", "order", [][3]string{
		{"outbox/internal/relay/settle.go", "then (u.published_at < (select stream_created from {{schema}}.meta)) is not true else", "then true else"}}},
	{"subscribing after a lost store moves the place", "topics,nats-wipes,deploys", "twice|repeated|stuck|lost|unwanted", [][3]string{
		{"outbox/topics/subscribe.go", "case !known && len(reports) == 0:", "case false:"}}},
	{"an ordered tap does not get commit order", "ordering,taps,losses", "order", [][3]string{
		{"outbox/internal/relay/route.go", "if !d.Ordered {", "if !d.Ordered || d.Kind != mesh.KindOwner {"}}},
	{"an edited event's dead letter can be replayed", "decisions", "overruled|uncorrected|twice|repeated", [][3]string{
		{"outbox/deadletter.go", "checkReplaced(OpReplay, row, rec); ours && err != nil {", "checkReplaced(OpReplay, row, rec); false {"},
		{"outbox/deadletter.go", "if isReplacement(rec) {", "if false {"}}},
	{"a handover waits for another event's retry", "taps,failures", "stuck|lost|unsettled|order", [][3]string{
		{"outbox/internal/relay/route_handover.go", "err != nil || !skips {", "err != nil || !skips || true {"}}},
	{"a process without a slot keeps its events", "limits,losses", "stuck|lost|unsettled|limit", [][3]string{
		{"internal/engine/consume/limit_permits.go", "starved = l.r.order == nil &&", "starved = false && l.r.order == nil &&"}}},
	{"handlers start during a pause", "pauses,failures,ordering", "pause", [][3]string{
		{"internal/engine/consume/pausegate.go", "\treturn left > 0\n", "\treturn true\n"}}},
	{"an outage of Postgres costs attempts", "losses", "attempts", [][3]string{
		{"outbox/internal/inbox/outage.go", "away := !db.Shared() &&", "away := false && !db.Shared() &&"}}},
	{"an earlier success answers for a refill", "refills,failures,kills", "unrefilled", [][3]string{
		{"internal/engine/consume/attempt.go", "rec.Status = meshtype.RecordStarted //", "_ = rec.Status //"}}},
	{"an open transaction holds up all due events", "scheduling,keys,lasting", "stuck|lost", [][3]string{
		{"outbox/internal/relay/maintain_schedule.go", "exception when lock_not_available", "exception when division_by_zero"}}},
	{"only one outbox refills an endpoint", "webhooks,outboxes,retention", "stuck|lost", [][3]string{
		{"admin/internal/hooktaps/outboxes.go", "if !o.Own && ", "if false && !o.Own && "}}},
	{"held events overtake an edited head", "ordering,decisions", "order", [][3]string{
		{"outbox/replace.go", "holds = durable.HoldOnFailure", "_ = durable"}}},
	{"held events stay when the hold is switched off", "ordering,failures", "stuck|lost|unsettled", [][3]string{
		{"outbox/internal/relay/route_watcher.go", "l.routes.withHolding(l.routes.stale())", "l.routes.stale()"}}},
	{"a flow takes an event from long before it", "flows,deploys", "foreign-event", [][3]string{
		{"saga/flow/subscription.go", "return time.Now().Add(-clockSlack)", "return time.Time{}"},
		{"saga/flow/subscription.go", "return oldest.CountsFrom().Add(-clockSlack)", "return oldest.StartedAt.Add(-time.Hour)"},
		{"internal/flows/flowstate/event.go", "return !committedBy.IsZero() &&", "return false &&"}}},
}

func (f oldFault) overlay(dir string) (string, error) {
	var edits []overlay.Edit
	for _, e := range f.edits {
		edits = append(edits, overlay.Edit{File: filepath.Join("../../..", e[0]), Old: e[1], New: e[2]})
	}
	return overlay.Write(dir, edits...)
}

func TestOldFaultsCanBePutBack(t *testing.T) {
	for _, f := range oldFaults {
		if _, err := f.overlay(t.TempDir()); err != nil {
			t.Errorf("%s: %v", f.name, err)
		}
	}
}
