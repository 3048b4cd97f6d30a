package sim

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// webhooks sends a consumer's events to a partner's endpoint, whose receiver follows their scripts.
var webhooks = feature{
	name:     "webhooks",
	settings: map[string]string{"hooked": "none orders orders orders mail", "hook-ordered": "no yes"},
	words:    map[string]string{"process": "sender1", "subscription": "hook", "steps-burst": "sender:ack sender:pull", "steps-retrying": "sender:record"},
	ops: []op{
		{"disable at={outbox}", 2, func(w *world, l line) bool { return w.switchEndpoint(w.adminAt(l), false) }},
		{"enable at={outbox}", 2, func(w *world, l line) bool { return w.switchEndpoint(w.adminAt(l), true) }},
		{"replay-hook failed={|yes} at={outbox}", 1, replayHook},
	},
	situations: []situation{
		{name: "disabled", needs: "retention", lines: "set stream-retention=20s; set retention=168h; set hooked=orders; disable; wait 3s; write {new}; write {new} in=beta;" +
			"stop {admin-beta1|admin-beta1|relay-beta1|sender1}; idle {55s|55s|55s|55s|11m}; ...; enable; wait 31s"},
	},
	next:   map[string]string{"retrying": "disable replay-hook", "exhausted": "replay-hook", "handled": "replay-hook", "disable": "burst enable"},
	start:  startWebhooks,
	booted: createEndpoint,
	repair: func(w *world) {
		for r, began := w.reader("hook"), time.Now(); r != nil && r.stopped == "disabled" && time.Since(began) < hookRepair; {
			if !w.switchEndpoint(w.admin(w.databases[0]), true) { // a wipe may have taken it
				time.Sleep(3 * time.Second)
			}
		}
	},
}

// hookRepair is how long admin servers may take to bring an endpoint and its events back after a wipe.
const hookRepair = time.Minute

// hookRepairs lists the spans in which a wipe may keep an endpoint's events from its queue.
func (w *world) hookRepairs(r *reader) (list []span) {
	if r.name != "hook" {
		return nil
	}
	for _, at := range *stateOf[wipes](w) {
		repair := span{from: at, to: at.Add(hookRepair)}
		for _, s := range slices.SortedFunc(slices.Values(w.troublesOf("admin", "relay", "sender")), func(a, b span) int { return a.from.Compare(b.from) }) {
			if end := cmp.Or(s.to, time.Now()).Add(hookRepair); s.overlaps(repair.from, repair.to) && end.After(repair.to) {
				repair.to = end
			}
		}
		list = append(list, repair)
	}
	return list
}

// mayLackPlaceInQueue reports whether a wipe may have taken an event from an endpoint's queue, or kept it from there.
func (w *world) mayLackPlaceInQueue(f *facts, r *reader, e *event) bool {
	return slices.ContainsFunc(w.hookRepairs(r), func(s span) bool {
		return s.overlaps(e.written, e.entered()) || e.void == "" && !s.from.Before(e.written) && w.mayStillWait(f, r, e, s.from)
	})
}

// mayBeResent reports whether a wipe may make an endpoint get an event again: Postgres knows only from when its events
// waited a few seconds earlier.
func (w *world) mayBeResent(f *facts, r *reader, e *event, success time.Time) bool {
	const checkpointAge = 30 * time.Second
	return slices.ContainsFunc(w.hookRepairs(r), func(repair span) bool {
		saved := repair.from.Add(-checkpointAge)
		waits := func(other *event) bool { return other.written.Before(success) && w.mayStillWait(f, r, other, saved) }
		return success.Before(repair.to) && (success.After(saved) || w.delayed(e.written, repair.from, "admin") || slices.ContainsFunc(w.events, waits))
	})
}

type hookState struct {
	id       string
	created  time.Time
	disabled []*span
}

func startWebhooks(w *world) {
	consumer, state := w.settings["hooked"], stateOf[hookState](w)
	if consumer == "none" {
		return
	}
	w.addProcess("sender1", func(ctx context.Context, i *instance) error {
		return engine.KeepConnected(ctx, i.connect, func(ctx context.Context, nc *nats.Conn) error {
			return must(endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Mesh: i.meshConfig(mesh.RoleWebhook), Client: i.webhookClient()})).Run(ctx)
		})
	})
	w.addReader(&reader{name: "hook", source: consumer, owes: func(f *facts, e *event) duty {
		d := w.dutyOf(f, consumer, e)
		if state.id == "" || e.written.Before(state.created) || w.hookMayMiss(f, e) || len(w.twins(w.reader(consumer), e)) > 0 {
			return min(d, may)
		}
		return d
	}})
}

// hookMayMiss reports whether an event's row may have been purged while its endpoint was disabled, or had lost its queue.
func (w *world) hookMayMiss(f *facts, e *event) bool {
	kept := w.settings.duration("retention")
	outlasted := slices.ContainsFunc(stateOf[hookState](w).disabled, func(s *span) bool {
		return s.overlaps(e.written, time.Now()) && cmp.Or(s.to, time.Now()).Add(aftermath).Sub(e.written) > kept
	})
	return outlasted || time.Since(e.written) > kept && w.mayLackPlaceInQueue(f, w.reader("hook"), e)
}

func createEndpoint(w *world) {
	r, state := w.reader("hook"), stateOf[hookState](w)
	if r == nil {
		return
	}
	e := must(w.admin(w.databases[0]).CreateWebhookEndpoint(call(), client.WebhookEndpointInput{
		Name: "partner", Url: "http://" + partnerHost + "/", Consumers: []string{r.consumer()}, AllTenants: true, Secret: "the secret of a simulated partner",
		MaxRetries: maxAttempts, Ordered: w.settings["hook-ordered"] == "yes", RequestTimeoutSeconds: int(handlerTimeout.Seconds()),
	}))
	time.Sleep(time.Second)
	state.id = e.Id
	state.created = time.Now()
	r.subscription = e.Subscription
	if w.settings["hook-ordered"] == "yes" {
		r.orderedSince = state.created
	}
}

const partnerHost = "partner.test"

// webhookClient reaches the receiver through memory, whatever the address.
func (i *instance) webhookClient() webhook.ClientConfig {
	return webhook.ClientConfig{AllowedHosts: []string{partnerHost}, Resolver: &tuning.Network{
		Address: netip.MustParseAddr("192.0.2.1"),
		Dial: func() (net.Conn, error) {
			return i.wire.dial(httpProtocol, func() (net.Conn, error) {
				near, far := net.Pipe()
				go i.world.receive(far)
				return near, nil
			})
		},
	}}
}

// receive is the partner's server.
func (w *world) receive(conn net.Conn) {
	defer conn.Close()
	partner := &instance{world: w, name: "sender1", wire: new(wire), log: w.log}
	for in := bufio.NewReader(conn); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		d := mesh.Delivery[payload]{Event: mesh.Event{ID: r.Header.Get(webhook.HeaderEventID)}}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		if r.URL.Path == courierPath {
			if stateOf[courierState](w).answer().Write(conn) != nil {
				return
			}
			continue
		}
		check(json.Unmarshal(body, &d.Data))
		if d.Data.Script == "panic" || postpones(d.Data.Script) { // a receiver can do neither
			d.Data.Script = "flaky"
		}
		w.acted("webhooks")
		answer := http.Response{StatusCode: http.StatusNoContent, ProtoMajor: 1, ProtoMinor: 1}
		ctx := within(3 * handlerTimeout) // so that a request whose sender has given up counts as a failure
		if err := partner.perform(ctx, "hook", d, nil); errors.As(err, new(*mesh.PermanentError)) {
			answer.StatusCode = http.StatusUnprocessableEntity
		} else if err != nil {
			answer.StatusCode = http.StatusInternalServerError
		}
		if answer.Write(conn) != nil {
			return
		}
	}
}

func (w *world) switchEndpoint(api *client.Client, on bool) bool {
	r, state := w.reader("hook"), stateOf[hookState](w)
	if r == nil || r.stopped == "paused" {
		return false
	}
	if !on {
		_, err := api.DisableWebhookEndpoint(call(), state.id, client.Action{Reason: "the history says so"})
		if !refused(err) {
			r.stopped = "disabled"
			state.disabled = append(state.disabled, &span{from: time.Now()})
		}
		return err == nil
	}
	_, err := api.EnableWebhookEndpoint(call(), state.id, client.Action{})
	if err == nil {
		r.stopped = ""
		for _, s := range state.disabled {
			s.end()
		}
	}
	return err == nil
}

func replayHook(w *world, l line) bool {
	r, api := w.reader("hook"), w.adminAt(l)
	if r == nil {
		return false
	}
	before := w.observe()
	job, err := api.ReplayToWebhookEndpoint(call(), stateOf[hookState](w).id, client.WebhookReplay{From: w.began.Add(-time.Hour), FailedOnly: l.arg("failed") != ""})
	job, err = awaitJob(api, job, err)
	for _, e := range w.events {
		if !refused(err) && l.arg("failed") == "" {
			r.repeats[e.Mark]++
		}
	}
	if !refused(err) {
		w.resend(before, r)
	}
	return job.Done > 0
}
