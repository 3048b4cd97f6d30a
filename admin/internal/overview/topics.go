package overview

import (
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/flows/flowstate"
)

// topicCauses adds published events that wait for the relay, and subscribers that need an operator. They reuse the code
// of waiting events, because clients accept only the known codes.
func topicCauses(o *draft, snap *snapshot.Snapshot) {
	add := func(p topicwatch.Problem, text string) {
		o.add(codedCause(client.Cause{
			Kind: "events", Code: client.EventsWaiting, ErrorCode: p.Reason, Error: p.Text, Text: text + ".", Remedy: sentence(p.Advice),
			NeedsPerson: p.Reason != topicwatch.Behind && p.Reason != topicwatch.NotSubscribed,
			Count:       int(p.Events), Since: p.Since.UTC(), Consumer: p.Consumer, Command: "doctor",
		}))
	}
	known := snap.Topics.Mesh
	if p, stalled := snap.TopicLog.Stall(known, snapshot.TopicPatience); stalled {
		add(p, strings.ToUpper(p.Text[:1])+p.Text[1:])
	}
	if known == nil {
		return
	}
	var durables []meshtype.Durable
	for _, s := range snap.Subscriptions {
		if s.Durable != nil {
			durables = append(durables, *s.Durable)
		}
	}
	for _, p := range known.WrittenOnly(durables, snap.Processes, snap.Topics.Unwritten) {
		add(p, "Subscriber "+p.Consumer+": "+p.Text)
	}
	for _, p := range known.Problems(durables, snap.Processes, snap.At) {
		// These have no waiting events to report. But a flow gets no written events in place of the published ones.
		harmless := p.Reason == topicwatch.DeclaresLess || p.Reason == topicwatch.Unsubscribed && !flowstate.IsConsumer(p.Consumer)
		if !harmless {
			add(p, "Subscriber "+p.Consumer+": "+p.Text)
		}
	}
}
