package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/mesh"
)

// topics publishes events. The read model report subscribes in code, and operators subscribe it and mail.
var topics = feature{
	name: "topics",
	settings: map[string]string{
		"created": "oldest oldest now no", "renamed": "oldest now no no", // where report's code subscribes
		"copies": "5000 5000 5000 2",
	},
	words: map[string]string{"subscription": "report report", "consumer": "report", "recipient": "all all"},
	ops: []op{
		{"publish {new} " + eventArguments, 10, func(w *world, l line) bool { return w.write(l, "") }},
		{"add-type {created|renamed} from={oldest|now}", 1, func(w *world, l line) bool {
			return w.settings[l.target()] == "no" && w.deploy(l.target(), l.arg("from"))
		}},
		{"subscribe {report|mail|mail} type={|renamed} from={oldest|now|10s} at={outbox}", 3, subscribe},
		{"unsubscribe {report|mail} type={|renamed} at={outbox}", 1, unsubscribe},
		{"retain type={|renamed} for={1m|forever} at={outbox}", 1, retain},
	},
	start:         func(w *world) { w.addReader(&reader{name: "report", once: true, owes: w.ownerOf("report")}) },
	subscriptions: func(_ *world, i *instance) []mesh.Subscription { return i.handlers("report", "report", true) },
	atRest:        checkPublished,
}

func (i *instance) route(reader, consumer, kind string) mesh.Route[payload] {
	topic := mesh.Topic[payload]{Type: kind, AggregateType: "order"}
	if from := i.settings[strings.TrimPrefix(kind, "order.")]; reader == "report" && from != "no" {
		return topic.Subscriber(consumer, map[string]mesh.From{"oldest": mesh.FromOldest, "now": mesh.FromNow}[from])
	}
	return topic.For(consumer)
}

func typeOf(l line) string { return "order." + cmp.Or(l.arg("type"), "created") }

// startOf returns the start that a line names, for the API and as a time.
func startOf(l line) (string, time.Time) {
	switch from := cmp.Or(l.arg("from"), "oldest"); from {
	case "oldest":
		return from, time.Time{}
	case "now":
		return from, time.Now()
	default:
		at := time.Now().Add(-duration(from))
		return at.UTC().Format(time.RFC3339Nano), at
	}
}

func subscribe(w *world, l line) bool {
	from, at := startOf(l)
	r := registration{consumer: l.target(), kind: typeOf(l), asked: time.Now(), from: at, fromNow: from == "now"}
	answer, err := w.adminAt(l).SubscribeToTopic(call(), r.consumer, client.TopicSubscribeAction{EventType: r.kind, From: from})
	return w.register(r, answer.Changed, err)
}

func unsubscribe(w *world, l line) bool {
	r := registration{consumer: l.target(), kind: typeOf(l), asked: time.Now(), ends: true}
	_, err := w.adminAt(l).UnsubscribeFromTopic(call(), r.consumer, client.TopicUnsubscribeAction{EventType: r.kind})
	return w.register(r, true, err)
}

func retain(w *world, l line) bool {
	db, state := w.database(l.arg("at")), stateOf[topicState](w)
	answer, err := w.admin(db).SetTopicRetention(call(), typeOf(l), client.TopicRetentionAction{Retention: l.arg("for")})
	if !refused(err) && l.arg("for") != "forever" {
		state.shortest = duration(l.arg("for"))
	}
	if err == nil {
		w.checkCovers("retain", db, *cmp.Or(answer.OtherOutboxes, new([]string)), func(other *database) bool {
			return slices.ContainsFunc(w.events, func(e *event) bool {
				return e.outbox == other && e.consumer == "" && e.kind == typeOf(l) && e.void == "" && time.Since(e.entered()) > 10*time.Second && w.calmSince(e.written)
			})
		})
	}
	return err == nil
}

func (w *world) shortestTopicRetention() time.Duration {
	setting := w.settings.duration("topic-retention")
	return min(cmp.Or(stateOf[topicState](w).shortest, setting), setting)
}

// checkPublished: an event that is shown as handled by a subscriber was handled, and each outbox has one name.
func checkPublished(w *world, f *facts) {
	for _, e := range filter(w.events, func(e *event) bool { return e.consumer == "" && e.void == "" }) {
		shown, err := w.admin(e.outbox).GetPublishedEvent(call(), e.id)
		if err != nil {
			continue // it is purged
		}
		for _, s := range shown.Subscribers {
			r := w.reader(s.Consumer)
			if r != nil && s.State == "handled" && r.excused[e.Mark] == "" && len(w.twins(r, e)) == 0 && len(f.runsOf(r.name, e.Mark)) == 0 {
				f.expect("not-handled", r.name, "%s is shown as handled, but its handler never ran", e.Mark)
			}
		}
	}
	list, err := w.admin(w.databases[0]).ListTopics(call())
	for _, o := range list.Outboxes {
		if w.database(o.Name).name != o.Name {
			err = fmt.Errorf("it calls an outbox %q", o.Name)
		}
	}
	if err != nil {
		f.expect("answer", "topics", "%v", err)
	}
}
