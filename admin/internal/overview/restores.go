package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/text/quantity"
)

// OutboxRestored is the errorCode of a cause about an outbox that has lost commits.
const OutboxRestored = "outbox_restored"

// rewindCauses covers all outboxes of the mesh, since some have no admin server.
func rewindCauses(snap *snapshot.Snapshot, facts *subhealth.Facts) (causes []cause) {
	for _, o := range facts.RewoundOutboxes() {
		var name string
		if i := slices.IndexFunc(snap.Outboxes, func(known client.Outbox) bool { return known.Source == o.Source }); i >= 0 {
			name = snap.Outboxes[i].Name
		}
		causes = append(causes, codedCause(client.Cause{
			Kind: "subscription", Code: client.EventsWaiting, ErrorCode: OutboxRestored, NeedsPerson: true, Source: o.Source, Since: o.NoticedAt.UTC(),
			Text: fmt.Sprintf("Outbox %s %s.", cmp.Or(name, o.Source), o.Evidence()), Remedy: sentence(subhealth.RewoundRemedy), Command: "recover",
		}))
	}
	return causes
}

// lostRowCauses returns the causes for dead letters without a row. Their code is that of [overdueCauses].
func lostRowCauses(letters []meshtype.DeadLetter) (causes []cause) {
	lost, dropped := map[string][]meshtype.DeadLetter{}, map[string][]meshtype.DeadLetter{}
	for _, d := range letters {
		if d.ErrorCode == action.CodeClash {
			dropped[d.Subscription] = append(dropped[d.Subscription], d)
		} else {
			lost[d.Subscription] = append(lost[d.Subscription], d)
		}
	}
	atLeast := ""
	if len(letters) == snapshot.MaxLostRows {
		atLeast = "at least "
	}
	add := func(bySubscription map[string][]meshtype.DeadLetter, code, text, noun, remedy string) {
		for _, name := range slices.Sorted(maps.Keys(bySubscription)) {
			list := bySubscription[name]
			causes = append(causes, codedCause(client.Cause{
				Kind: "subscription", Code: client.EventsWaiting, ErrorCode: code, NeedsPerson: true, Subscription: name,
				Since: list[len(list)-1].DiedAt.UTC(), Command: "dead ls --subscription " + name,
				Text: fmt.Sprintf(text, name, atLeast+quantity.Of(len(list), noun)), Remedy: remedy,
			}))
		}
	}
	add(lost, "rows_lost", "%s has %s without a row, as after a restore.", "dead letter",
		"Fix the cause and run jetmesh dead replay, or run jetmesh dead discard. The events that they held are lost.")
	add(dropped, action.CodeClash, "%s has dropped %s, because earlier events have had the same keys.", "new event",
		"jetmesh recover lists each beside the earlier event. Run it with jetmesh dead replay, or dismiss it with jetmesh dead discard.")
	return causes
}
