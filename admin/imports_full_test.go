//go:build full

package admin_test

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

var pricesImported = mesh.Topic[struct{}]{Type: "price.imported", AggregateType: "price"}

func pricesSubscriber() mesh.Subscription {
	return mesh.Handle(pricesImported.Subscriber("prices", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return nil })
}

// publishPrices publishes n events of one aggregate, and returns their time.
func publishPrices(t *testing.T, env *meshtest.Env, aggregate, payload string, n int) (at time.Time) {
	t.Helper()
	const publish = `select now(), count(mesh.publish('price.imported', 'price', $1, $2::jsonb)) from generate_series(1, $3::int)`
	if err := env.Pool.QueryRow(t.Context(), publish, aggregate, payload, n).Scan(&at, nil); err != nil {
		t.Fatal(err)
	}
	return at.UTC()
}

// requestCopies repeats the request until the server ends the wait. meanwhile runs before each repeat.
func (s *server) requestCopies(filter string, meanwhile func()) (answer client.BatchPreview) {
	s.t.Helper()
	meshtest.Await(s.t, "the copies", func() bool {
		body := `{"dryRun":true,"requestCopies":true,"filter":` + filter
		if answer.CopyCursor != "" {
			meanwhile()
			body += `,"copyCursor":"` + answer.CopyCursor + `"`
		}
		answer = as[client.BatchPreview](s, s.token, "POST", "/events/skip-batch", body+"}", 200)
		return answer.CopyCursor == ""
	})
	return answer
}

//test:slow
func TestImportBehindABacklogIsSelectedByItsTimeOfPublication(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Tuning.CopyBatch, env.Tuning.MaxUnsettled = 2, 2
	started(t, env, pricesSubscriber())()
	s := serve(t, env)
	publishPrices(t, env, "good", "{}", 6)
	from := publishPrices(t, env, "bad", "{}", 8)
	to := publishPrices(t, env, "later", "{}", 10)
	since, until := from.Format(time.RFC3339Nano), to.Format(time.RFC3339Nano)
	filter := `{"consumer":"prices","state":"waiting","writtenFrom":"` + since + `","writtenTo":"` + until + `"}`
	period := "writtenFrom=" + url.QueryEscape(since) + "&writtenTo=" + url.QueryEscape(until)
	if p := s.requestCopies(filter, nil); p.WithoutCopy != 8 || !strings.Contains(p.Warning, "No relay is active") {
		t.Errorf("got %+v; want 8 events that no relay copies", p)
	}

	env.Relay(outbox.RelayConfig{})
	s.awaitStates("prices", client.EventCounts{Waiting: 2, WithoutCopy: 22}, "no_process")
	if p := as[client.BatchPreview](s, s.token, "POST", "/events/skip-batch", `{"dryRun":true,"filter":`+filter+`}`, 200); p.Count != 0 || p.WithoutCopy != 8 {
		t.Errorf("got %+v; want 8 events without a copy", p)
	}
	if stored, err := subscribers.Open(env.NewMesh().JetStream(), env.NewMesh().Names).Get(t.Context(), "prices"); err != nil || stored[0].CopyRequests != nil {
		t.Errorf("got %+v, %v; want no request after a plain preview", stored, err)
	}
	if p := s.requestCopies(filter, func() {}); p.WithoutCopy != 0 || p.Warning != "" {
		t.Fatalf("got %+v; want nothing left out", p)
	}
	s.awaitStates("prices", client.EventCounts{Waiting: 14, WithoutCopy: 10}, "no_process")
	onlyBad := func(query string) {
		t.Helper()
		var listed []client.Event
		for cursor := ""; ; {
			page := get[client.EventPage](s, "/events?limit=3&"+period+query+cursor)
			listed = append(listed, page.Items...)
			if page.NextCursor == "" {
				break
			}
			cursor = "&cursor=" + page.NextCursor
		}
		if len(listed) != 8 || slices.ContainsFunc(listed, func(e client.Event) bool { return e.AggregateId != "bad" || !e.WrittenAt.Equal(from) }) {
			t.Errorf("%q: got %+v; want the 8 bad events, written at %s", query, listed, from)
		}
	}
	for _, query := range []string{"", "&consumer=prices", "&state=waiting", "&state=waiting&state=scheduled"} {
		onlyBad(query)
	}
	if c := get[client.EventCounts](s, "/event-counts?"+period); c.Waiting != 8 || c.WithoutCopy != 0 {
		t.Errorf("got %+v; want 8 waiting events", c)
	}
	if items := get[client.EventPage](s, "/events?createdFrom="+url.QueryEscape(until)).Items; len(items) != 14 {
		t.Errorf("createdFrom selects %d events, want all 14 copies", len(items))
	}
	if job := as[client.Job](s, s.token, "POST", "/events/skip-batch", `{"filter":`+filter+`}`, 202); job.Total != 8 || job.Warning != "" {
		t.Errorf("got %+v; want 8 events", job)
	}
	env.AwaitCount(outbox.StatusSkipped, 8)

	onlyBad("&state=skipped")
	if c := get[client.EventCounts](s, "/event-counts?"+period); c.Skipped != 8 {
		t.Errorf("got %+v; want 8 skipped events", c)
	}
	replay := `{"dryRun":true,"filter":` + strings.Replace(filter, "waiting", "skipped", 1) + `}`
	if p := as[client.BatchPreview](s, s.token, "POST", "/events/replay-batch", replay, 200); p.Total != 8 {
		t.Errorf("got %+v; want 8 events to replay", p)
	}

	if p := s.requestCopies(`{"state":"waiting"}`, func() { publishPrices(t, env, "live", "{}", 3) }); p.WithoutCopy != 0 {
		t.Errorf("got %+v; want the wait to end although events keep coming", p)
	}
	if _, err := env.Pool.Exec(t.Context(), `delete from mesh.topic_event where aggregate_id = 'good'`); err != nil {
		t.Fatal(err)
	}
	if e := get[client.EventPage](s, "/events?aggregateId=good").Items[0]; !e.WrittenAt.After(to) || e.WrittenAt.After(e.CreatedAt) {
		t.Errorf("got %+v; want the time at which the purged event was numbered", e)
	}
	for body, field := range map[string]string{`"dryRun":false`: "requestCopies", `"dryRun":true,"copyCursor":"x"`: "copyCursor"} {
		if r := s.ask("POST", base+"/events/skip-batch", `{"requestCopies":true,"filter":`+filter+`,`+body+`}`); !r.names(field) {
			t.Errorf("got %s; want an error for %s", r, field)
		}
	}
}

func TestSkipNamesWhatItDoesNotStop(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	w := newWorker()
	started(t, env, w.on("mail"), mesh.Tap("stats", w.on("mail")), pricesSubscriber())()
	s := serve(t, env)
	for _, endpoint := range []string{`"name":"acme","consumers":["mail"]`, `"name":"globex","consumers":["` + subscribers.WebhookConsumer + `"],"eventTypes":["price.imported"]`} {
		as[struct{}](s, s.token, "POST", "/webhook-endpoints", `{"url":"https://hooks.invalid/in","secret":"0123456789",`+endpoint+`}`, 201)
	}
	later := about("mail", "O-2")
	later.NotBefore = time.Now().Add(time.Hour)
	env.Write(about("mail", "O-1"), later, later)
	publishPrices(t, env, "P-1", "{}", 1)
	if _, err := env.Pool.Exec(t.Context(), `select mesh.publish('price.imported', 'price', 'P-2', '{}', not_before => now() + interval '1 h')`); err != nil {
		t.Fatal(err)
	}
	notes := func(token, consumer string) string {
		body := `{"dryRun":true,"filter":{"state":"waiting","consumer":"` + consumer + `"}}`
		return strings.Join(as[client.BatchPreview](s, token, "POST", "/events/skip-batch", body, 200).Notes, "\n")
	}
	for consumer, texts := range map[string][]string{
		"mail":   {"reach the endpoint acme and the tap stats.", "2 matching events scheduled.", "jetmesh scheduled cancel"},
		"prices": {"reach the endpoint globex.", "1 matching event scheduled for publication"},
		"stats":  {"stats is a tap."},
	} {
		for _, text := range texts {
			meshtest.Await(t, "the note "+text, func() bool { return strings.Contains(notes(s.token, consumer), text) })
		}
	}
	if got := notes(s.newToken("blind", "outbox:event:skip"), "mail"); !strings.Contains(got, "reach taps and webhook endpoints.") {
		t.Errorf("got %q; want no names without the permission to view them", got)
	}
}

//test:slow
func TestWaitingEventsNameTheLimitAndTheSkippedHandler(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	defer close(w.release)
	full, paced, inOrder := w.on("full"), w.on("paced"), w.on("in-order")
	full.Concurrency = 2
	paced.Limit = mesh.Limit{Rate: 1, Per: time.Minute}
	paced.FairBy = "tenant"
	started(t, env, meshtest.Unordered(full), meshtest.Unordered(paced), inOrder)
	three := func(consumer, aggregate string) []outbox.Written {
		return env.Write(slices.Repeat([]mesh.Event{about(consumer, aggregate)}, 3)...)
	}
	awaitReason := func(id, text string) (why client.WaitReason) {
		t.Helper()
		meshtest.Await(t, "the reason "+text, func() bool {
			why = get[client.EventDetail](s, "/events/"+id).WaitReason
			return strings.Contains(why.Text, text)
		})
		return why
	}
	busy, slow, ordered := three("full", "block"), three("paced", "O-1"), three("in-order", "block")
	awaitReason(busy[2].Row.ID, "All 2 handlers are busy.")
	if why := awaitReason(slow[2].Row.ID, "Its limit is 1 start in 1m0s."); strings.Contains(why.Text, "tenant") {
		t.Errorf("got %+v; want no word of turns, since one tenant waits", why)
	}

	hung := ordered[0].Row.ID
	awaitReason(ordered[1].Row.ID, hung)
	p := as[client.BatchPreview](s, s.token, "POST", "/events/skip-batch", `{"dryRun":true,"ids":["`+hung+`"]}`, 200)
	if !strings.Contains(fmt.Sprint(p.Notes), "handlers that are running on 1 event") {
		t.Errorf("got %+v; want a note on the running handler", p)
	}
	if e := as[client.EventDetail](s, s.token, "POST", "/events/"+hung+"/skip", "", 200); e.State != client.EventSkipped || e.Running.Instance == "" {
		t.Errorf("got %+v; want a skipped event whose handler runs", e)
	}
	if why := awaitReason(ordered[1].Row.ID, "was skipped, but its handler is still running"); why.EventId != hung {
		t.Errorf("got %+v; want it behind %s", why, hung)
	}
}

//test:slow
func TestPayloadSearchFindsOnlyWhatTheCallerMaySee(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(cfg *admin.Config) { cfg.HiddenFields = []string{"card"} })
	const payload = `{"mail":"Ann@Example.com","firm":"M\u00fcller \u0026 \"Sons\"","card":"\u0034111"}`
	for _, consumer := range []string{"mail", "mail", "mail", command.BridgeConsumer} {
		hit, miss := meshtest.Event(consumer), meshtest.Event("mail")
		hit.Payload = []byte(payload)
		env.Write(hit, miss)
	}
	publishPrices(t, env, "P-1", payload, 3)
	// More than a page may read lies between the matches and the newest event.
	large := meshtest.Event("mail")
	large.Payload = []byte(`"` + strings.Repeat("x", 900<<10) + `"`)
	for range 20 {
		env.Write(large)
	}
	publishPrices(t, env, "P-2", string(large.Payload), 20)

	type page struct {
		Items      []struct{ Id string }
		NextCursor string
		SearchedTo time.Time
	}
	count := func(token, path, text string) int {
		found := map[string]bool{}
		for cursor := ""; ; {
			p := as[page](s, token, "GET", path+"limit=2&payloadText="+url.QueryEscape(text)+cursor, "", 200)
			if cursor == "" && (len(p.Items) > 0 || p.SearchedTo.IsZero()) {
				t.Errorf("%s: got %+v; want a first page that ends among the large events", path, p)
			}
			for _, e := range p.Items {
				found[e.Id] = true
			}
			if p.NextCursor == "" {
				return len(found)
			}
			cursor = "&cursor=" + url.QueryEscape(p.NextCursor)
		}
	}
	viewer := s.newToken("viewer", "outbox:event:view")
	for _, c := range []struct {
		token, path, text string
		want              int
	}{
		{s.token, "/events?", "ann@example.COM", 4}, {viewer, "/events?state=waiting&", "ann@example.com", 3}, {s.token, "/events?", "4111", 0},
		{viewer, "/published-events?", "ann@example.com", 3}, {s.token, "/published-events?", "4111", 0},
		{s.token, "/events?", `MÜLLER & "sons"`, 4}, {s.token, "/published-events?", `müller & "Sons"`, 3},
	} {
		if got := count(c.token, c.path, c.text); got != c.want {
			t.Errorf("%s finds %s in %d events, want %d", c.path, c.text, got, c.want)
		}
	}
	if r := s.ask("POST", base+"/events/skip-batch", `{"filter":{"state":"waiting","payloadText":"ann"}}`); r.status != 422 {
		t.Errorf("got %s; want no bulk action by this filter", r)
	}
}
