package sim

import (
	"cmp"
	"errors"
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
		"keeps":  "0s 0s 1h", // the retention that report's code declares
	},
	words: map[string]string{"subscription": "report report", "consumer": "report", "recipient": "all all", "subscriber": "mail mail report",
		"change": "keeps=1m keeps=1h", "steps-subscribe": "admin:state admin:read relay:state relay:commit"},
	ops: []op{
		{"publish {new} " + eventArguments, 10, func(w *world, l line) bool { return w.write(l, "") }},
		{"add-type {created|renamed} from={oldest|now}", 1, func(w *world, l line) bool {
			return w.settings[l.target()] == "no" && w.deploy(l.target(), l.arg("from"))
		}},
		{"subscribe {subscriber} type={type} from={oldest|now|now|10s} at={outbox}", 3, subscribe},
		{"unsubscribe {subscriber} type={type} at={outbox}", 1, unsubscribe},
		{"request-copies {subscriber} at={outbox}", 1, requestCopies},
		{"retain type={type} for={1m|forever} at={outbox}", 1, retain},
	},
	situations: []situation{
		{name: "subscribed", lines: "subscribe {subscriber} type={type} from={oldest|now}; publish {new} type={type} agg={agg} in={outbox}; wait 1s"},
		{name: "uncopied", needs: "deploys", lines: leaveUncopied + "...; start relay-alpha1"},
		{name: "forgotten", needs: "nats-wipes", lines: leaveUncopied + "wipe after=0s apply=yes; wait 6s; subscribe {subscriber} type={type} from=now; start relay-alpha1"},
		{name: "declared", needs: "retention", lines: "set topic-retention=1m; set keeps=1h; publish {new} type={type} in={outbox}; ...; idle 100s"},
	},
	next: map[string]string{
		"subscribed": "subscribe unsubscribe", "uncopied": "subscribe request-copies", "wipe": "subscribe subscribe subscribe unsubscribe", "unsubscribe": "publish subscribe",
		"declared": "unsubscribe unsubscribe retain deploying",
	},
	start:         func(w *world) { w.addReader(&reader{name: "report", once: true, owes: w.ownerOf("report")}) },
	subscriptions: func(_ *world, i *instance) []mesh.Subscription { return i.handlers("report", "report", true) },
	atRest:        checkPublished,
}

// leaveUncopied stops the relay while a subscriber is behind in the log.
var leaveUncopied = "set copies=2; subscribe {subscriber} type={type}; wait 6s; slow-down {subscriber} for=10s;" +
	strings.Repeat("publish {new} type={type};", 4) + "wait 1s; stop relay-alpha1;"

func (i *instance) route(reader, consumer, kind string) mesh.Route[payload] {
	topic := mesh.Topic[payload]{Type: kind, AggregateType: "order", Retention: i.settings.duration("keeps")}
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
	r.repeatsUntil = answer.RepeatsUntil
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
	state.retained++
	if !refused(err) && l.arg("for") != "forever" {
		state.shortest = duration(l.arg("for"))
	}
	if err == nil {
		w.checkCovers("retain", db, *cmp.Or(answer.OtherOutboxes, new([]string)), func(other *database) bool {
			return slices.ContainsFunc(w.events, func(e *event) bool {
				return e.outbox == other && e.consumer == "" && e.kind == typeOf(l) && e.void == "" && time.Since(e.entered()) > 10*time.Second && !w.delayed(e.written, time.Now(), "relay-"+other.name)
			})
		})
	}
	return err == nil
}

// requestCopies waits for a subscriber's copies as a bulk skip does, but skips nothing, so every promise stays in force.
// An active relay must make the copies, unless the answer names an obstacle.
func requestCopies(w *world, l line) bool {
	db, began := w.database(l.arg("at")), time.Now()
	filter := &client.EventFilter{Consumer: client.Values{l.target()}, State: client.Values{"waiting"}, WrittenTo: began.Add(-time.Second)}
	answer, err := w.admin(db).PreviewSkipEvents(call(), client.EventBatch{Filter: filter, RequestCopies: true})
	waited := answer.CopyCursor != ""
	for err == nil && answer.CopyCursor != "" {
		time.Sleep(500 * time.Millisecond)
		answer, err = w.admin(db).PreviewSkipEvents(call(), client.EventBatch{Filter: filter, RequestCopies: true, CopyCursor: answer.CopyCursor})
	}
	if err != nil || !waited {
		return false
	}
	excused := w.delayed(began, time.Now(), "relay-"+db.name, "admin-"+db.name)
	if w.checks("left-out", excused, "request-copies", began) && strings.Contains(answer.Warning, "no progress") {
		w.fail("left-out", "request-copies", "%s", answer.Warning)
	}
	return true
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
			checkPurge(w, f, e, err)
			continue
		}
		w.checks("purged", false, e.Mark)
		for _, s := range shown.Subscribers {
			r := w.reader(s.Consumer)
			if r != nil && s.State == "handled" && r.excused[e.Mark] == "" && len(w.twins(r, e)) == 0 && len(f.runsOf(r.name, e.Mark)) == 0 {
				f.expect("not-handled", r.name, "%s is shown as handled, but its handler never ran", e.Mark)
			}
		}
	}
	list, err := w.admin(w.databases[0]).ListTopics(call())
	for _, o := range list.Outboxes {
		hasNoAdmin := w.restorable != nil && o.Name == w.restorable.pool.Config().ConnConfig.Database // so nobody has named it
		if w.database(o.Name).name != o.Name && !hasNoAdmin {
			err = fmt.Errorf("it calls an outbox %q", o.Name)
		}
	}
	if err != nil {
		f.expect("answer", "topics", "%v", err)
	}
}

// checkPurge: the log keeps an event for its retention, and for the longest that a subscriber has declared.
func checkPurge(w *world, f *facts, e *event, err error) {
	kept := w.shortestTopicRetention()
	start, declared := f.firstStart(func(s settings) bool { return s["keeps"] == "1h" && s[strings.TrimPrefix(e.kind, "order.")] != "no" })
	endedBefore := slices.ContainsFunc(w.registrations(f, "report", e.kind), func(r registration) bool { return r.ends && r.asked.Before(start.started) })
	if declared && !endedBefore && stateOf[topicState](w).retained == 0 && !w.wipedSince(w.began) && start.started.Add(aftermath).Before(e.written.Add(kept)) {
		kept = time.Hour
	}
	missing, _ := errors.AsType[*client.Error](err)
	excused := w.isExcused(e) || !e.notBefore.IsZero() || missing == nil || missing.Code != client.CodeNotFound
	if w.checks("purged", excused, e.Mark) && time.Since(e.written) < kept-w.settings.duration("skew").Abs() {
		w.fail("purged", "log", "%s is gone after %s, but should be kept for %s", e.Mark, time.Since(e.written).Round(time.Second), kept)
	}
}
