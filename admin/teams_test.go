//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Every text of a team's events has the team's mark. The tap audit and the subscriber billing are the other team's.
const ourMark, theirMark = "ourmark", "theirmark"

// A team has a subscriber with one record of each kind in each outbox.
type team struct {
	failed, skipped, scheduled, running []string // event ids, by outbox
	jobs                                []string // the jobs that have skipped those events
	letters                             []string
	token                               string
}

type twoTeams struct {
	*server       // of the first outbox
	servers       []*server
	mail, billing team
	tapLetters    []string // of mail's events
	tapCopies     []string // of mail's failed events, by outbox
}

func newTwoTeams(t *testing.T) *twoTeams {
	servers, _ := servedOutboxes(t, "shop", "depot")
	w := &twoTeams{server: servers[0], servers: servers}
	handlerOf := func(consumer, mark string) mesh.Subscription {
		return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if strings.HasSuffix(d.Type, ".hangs") {
				select {
				case <-ctx.Done():
				case <-t.Context().Done():
				}
				return ctx.Err()
			}
			return mesh.Permanent(errors.New("refused by " + mark))
		})
	}
	w.env.Handle(handlerOf("mail", ourMark), handlerOf("billing", theirMark), mesh.Tap("audit", handlerOf("mail", theirMark)))
	fill := func(of *team, consumer, mark string) {
		of.token = w.newToken(mark, "operator@"+consumer)
		for i, s := range servers {
			s.awaitToken(strings.Split(of.token, "_")[1])
			write := func(what string, notBefore time.Time) string {
				return s.env.Write(mesh.Event{Consumer: consumer, Type: mark + "." + what, AggregateType: mark, AggregateID: fmt.Sprint(mark, what, i),
					IdempotencyKey: mark + what, Payload: []byte(`"` + mark + `"`), Headers: map[string]string{"tenant": mark}, NotBefore: notBefore})[0].Row.ID
			}
			of.failed = append(of.failed, write("fails", time.Time{}))
			of.skipped = append(of.skipped, write("skipped", time.Time{}))
			of.running = append(of.running, write("hangs", time.Time{}))
			of.scheduled = append(of.scheduled, write("later", time.Now().Add(time.Hour)))
			s.env.AwaitStatus(of.failed[i], outbox.StatusFailed)
			s.env.AwaitStatus(of.skipped[i], outbox.StatusFailed)
			job := as[client.Job](s, of.token, "POST", "/events/skip-batch", `{"reason":"`+mark+`","ids":["`+of.skipped[i]+`"]}`, 202)
			of.jobs = append(of.jobs, s.awaitJob(of.token, job.Id, ended).Id)
		}
	}
	fill(&w.mail, "mail", ourMark)
	fill(&w.billing, "billing", theirMark)
	for _, id := range w.mail.failed {
		w.tapCopies = append(w.tapCopies, tapCopy(id, "audit-on-mail"))
	}
	meshtest.Await(t, "the dead letters", func() bool {
		w.mail.letters, w.billing.letters, w.tapLetters = nil, nil, nil
		into := map[string]*[]string{"mail": &w.mail.letters, "billing": &w.billing.letters, "audit": &w.tapLetters}
		for _, l := range decoded[client.DeadLetterPage](w.server, "GET", "/dead-letters", "").Items {
			if strings.HasSuffix(l.EventType, ".fails") {
				*into[l.Subscription] = append(*into[l.Subscription], fmt.Sprint(l.Seq))
			}
		}
		return len(w.mail.letters)+len(w.billing.letters)+len(w.tapLetters) == 6
	})
	for _, s := range servers {
		meshtest.Await(t, "all failures and runs to be reported", func() bool {
			o := decoded[client.Overview](s, "GET", "/overview", "")
			failing := slices.DeleteFunc(o.Causes, func(c client.Cause) bool { return !strings.HasSuffix(c.EventType, ".fails") })
			return len(failing) == 6 && o.States != nil && o.States.Running == 3
		})
	}
	return w
}

// requestsFor returns the paths and bodies with which an operation could reach the other team's records.
func (w *twoTeams) requestsFor(op specOperation) (paths, bodies []string) {
	them := &w.billing
	values := []string{""}
	switch {
	case strings.Contains(op.path, "{seq}"):
		values = slices.Concat(them.letters, w.tapLetters)
	case strings.Contains(op.path, "{name}"):
		values = []string{"billing", "audit"}
	case strings.Contains(op.path, "/jobs/{id}"):
		values = them.jobs
	case strings.Contains(op.path, "{id}"):
		values = slices.Concat(them.failed, them.skipped, them.scheduled, them.running, w.tapCopies)
	}
	if op.method == "GET" && strings.Contains(op.path, "/events/{id}") { // the tap has failed on the team's own event
		values = append(values, w.mail.failed...)
	}
	queries := map[string][]string{
		"listEvents":          {"", "state=scheduled", "state=running", "sort=failed", "errorText=refused", "payloadText=mark", "consumer=billing", "consumer=mail&consumer=billing", "consumer=audit-on-mail"},
		"exportEvents":        {"format=csv&payloads=true", "format=csv&state=scheduled"},
		"exportFailureGroups": {"format=csv"}, "exportDeadLetters": {"format=csv"},
		"listFailureGroups":   {"", "errorText=refused", "consumer=billing"},
		"listScheduledEvents": {"", "id=" + them.scheduled[0], "consumer=billing"},
		"listDeadLetters":     {"", "latest=true", "errorText=refused", "subscription=audit", "consumer=billing"},
		"getFailureOrigin":    {"sampleId=" + them.failed[0], "subscription=audit&sampleId=" + w.tapCopies[0]},
		"waitForEvent":        {"seconds=1"},
	}[op.id]
	if op.id == "listSkips" {
		for _, g := range decoded[client.FailureGroupList](w.server, "GET", "/failure-groups", "").Groups {
			queries = append(queries, "fingerprint="+g.Fingerprint)
		}
	}
	if queries == nil {
		queries = []string{""}
	}
	for _, value := range values {
		for _, query := range queries {
			paths = append(paths, strings.NewReplacer("{id}", value, "{seq}", value, "{name}", value).Replace(op.path)+"?"+query)
		}
	}
	later := time.Now().Add(time.Minute).UTC().Format(time.RFC3339)
	ids := `{"ids":["` + strings.Join(slices.Concat(them.failed, them.skipped, them.running, w.tapCopies), `","`) + `"]`
	seqs := `{"seqs":[` + strings.Join(slices.Concat(them.letters, w.tapLetters), ",") + `]`
	switch {
	case !op.hasBody:
		return paths, []string{""}
	case op.id == "pauseSubscription":
		return paths, []string{`{"until":"` + later + `"}`}
	case op.id == "moveScheduledEvent":
		return paths, []string{`{"notBefore":"` + later + `"}`}
	case strings.Contains(op.path, "/dead-letters/") && strings.HasSuffix(op.path, "-batch"):
		return paths, []string{seqs + "}", seqs + `,"dryRun":true}`, `{"filter":{"eventType":"` + theirMark + `.fails"}}`, `{"filter":{"subscription":"audit"}}`, `{"filter":{"errorText":"` + theirMark + `"}}`}
	case strings.HasSuffix(op.path, "-batch"):
		bodies = []string{ids + "}", ids + `,"dryRun":true}`, `{"filter":{"aggregateId":"` + theirMark + `fails0"}}`, `{"filter":{"consumer":"billing"}}`}
		if op.id == "replayEvents" {
			bodies = append(bodies, `{"job":"`+them.jobs[0]+`"}`)
		}
		return paths, bodies
	}
	return paths, []string{"{}"}
}

// othersState describes all that the team must not change.
func (w *twoTeams) othersState() (state []string) {
	for i, s := range w.servers {
		for _, id := range []string{w.billing.failed[i], w.billing.skipped[i], w.tapCopies[i]} {
			row, _ := s.env.Row(id)
			state = append(state, fmt.Sprint(row.Status, row.Generation, row.RetryCount))
		}
		row, _ := s.env.Row(w.billing.running[i])
		scheduled := decoded[client.EventPage](s, "GET", "/scheduled-events?consumer=billing", "").Items
		state = append(state, fmt.Sprint(row.Generation, len(scheduled)))
		for _, e := range scheduled {
			state = append(state, e.NotBefore.String())
		}
	}
	for _, seq := range slices.Concat(w.billing.letters, w.tapLetters) {
		state = append(state, fmt.Sprint(w.ask("GET", base+"/dead-letters/"+seq, "").status))
	}
	for _, sub := range decoded[client.SubscriptionList](w.server, "GET", "/subscriptions", "").Items {
		state = append(state, fmt.Sprint(sub.Name, sub.Paused))
	}
	return state
}

//test:slow
func TestNoOperationShowsOrChangesAnotherTeamsRecords(t *testing.T) {
	t.Parallel()
	w := newTwoTeams(t)
	before, auth := w.othersState(), []string{"Authorization: Bearer " + w.mail.token}
	theirIDs := slices.Concat(w.billing.failed, w.billing.skipped, w.billing.scheduled, w.billing.running, w.billing.jobs, w.tapCopies)
	document := decode[struct {
		Paths map[string]map[string]struct {
			Scoped bool `json:"x-scoped"`
		}
	}](t, w.raw("GET", "/openapi.json", "", nil).body)
	operations := slices.Clone(w.spec.operations)
	slices.SortFunc(operations, func(a, b specOperation) int { return strings.Compare(a.method+a.path, b.method+b.path) }) // the reads come first
	for _, op := range operations {
		open := document.Paths[op.path][strings.ToLower(op.method)].Scoped || op.permission == "any"
		paths, bodies := w.requestsFor(op)
		outboxes := []string{"", "&outbox=depot", "&outbox=*"}
		if !open || strings.HasSuffix(op.path, "/session") {
			paths, bodies, outboxes = paths[:1], bodies[:1], outboxes[:1]
		}
		for _, path := range paths {
			for _, body := range bodies {
				for _, in := range outboxes {
					r := w.raw(op.method, strings.Replace(path+in, "?&", "?", 1), body, auth)
					request := fmt.Sprint(op.method, " ", path, in, " ", body)
					switch {
					case !open && !r.is(403, "permission_denied"):
						t.Errorf("%s: got %s; want 403, since the operation takes no scoped permission", request, r)
					case r.status == 422 && !r.names("outbox"), r.status >= 500:
						t.Errorf("%s: got %s; want a request that the handler answers", request, r)
					case r.status/100 == 2 && op.method == "POST" && strings.Contains(op.path, "{"):
						t.Errorf("%s: got %s; want a refusal", request, r)
					case r.status == 202:
						if job := w.awaitJob(w.mail.token, decode[client.Job](t, r.body).Id, ended); job.Replayed > 0 || strings.Contains(body, "filter") && job.Total > 0 {
							t.Errorf("%s: got job %+v; want one that has found and changed nothing", request, job)
						}
					}
					for _, secret := range append(theirIDs, theirMark) {
						if strings.Contains(string(r.body), secret) && !strings.Contains(request, secret) {
							t.Errorf("%s: the answer has %s: %s", request, secret, r)
						}
					}
				}
			}
		}
	}
	if after := w.othersState(); !slices.Equal(after, before) {
		t.Errorf("the other team's records were\n%q, and are now\n%q", before, after)
	}
	for _, path := range []string{"/event-counts?tenant=" + theirMark, "/event-counts?errorText=" + theirMark + "&outbox=*"} {
		if n := as[client.EventCounts](w.server, w.mail.token, "GET", path, "", 200); n.Exhausted+n.Skipped+n.Running+n.Scheduled > 0 {
			t.Errorf("%s: got %+v; want a search that finds nothing", path, n)
		}
	}
}

//test:slow
func TestTeamMendsItsOwnFailuresInEveryOutbox(t *testing.T) {
	t.Parallel()
	w := newTwoTeams(t)
	us, token := &w.mail, w.mail.token
	o := as[client.Overview](w.server, token, "GET", "/overview?outbox=*", "", 200)
	if o.State != "attention" || len(o.Problems) != 2 || o.States == nil || o.States.Exhausted != 2 || !slices.Equal(o.Subscribers, []string{"mail"}) {
		t.Errorf("got overview %+v with %+v; want mail's exhausted event in each outbox", o, o.States)
	}
	for _, sub := range as[client.SubscriptionList](w.server, token, "GET", "/subscriptions?outbox=*", "", 200).Items {
		if (sub.Withheld == "") != (sub.Name == "mail") || sub.Name == "billing" && sub.States.Exhausted != 2 {
			t.Errorf("got %+v; want only mail in full, and the counts of all", sub)
		}
	}
	if r := w.ask("GET", base+"/events/"+w.billing.failed[1]+"?outbox=*", "", "Authorization: Bearer "+token); r.status != 403 || !strings.Contains(r.problem.Detail, "outbox:event:view@billing") {
		t.Errorf("got %s; want 403, naming the missing permission", r)
	}
	if letters := as[client.DeadLetterPage](w.server, token, "GET", "/dead-letters?eventType="+ourMark+".fails", "", 200).Items; len(letters) != 2 {
		t.Errorf("got the dead letters %+v; want one for each outbox", letters)
	}
	colleague, viewer := w.newToken("colleague", "operator@mail", "operator@sms"), w.newToken("viewer", "viewer@mail")
	for i, name := range []string{"shop", "depot"} {
		in := "?outbox=" + name
		w.servers[i].awaitToken(strings.Split(viewer, "_")[1])
		if d := as[client.EventDetail](w.server, viewer, "GET", "/events/"+us.failed[i]+"?outbox=*", "", 200); string(d.Payload) != `"`+ourMark+`"` || len(d.Records) != 1 || len(d.DeadLetters) != 1 {
			t.Errorf("got %+v; want the payload, and only the owner's failure", d)
		}
		as[client.Problem](w.server, viewer, "POST", "/events/"+us.failed[i]+"/replay"+in, "{}", 403)
		as[client.EventDetail](w.server, token, "POST", "/events/"+us.failed[i]+"/replay"+in, "{}", 200)
		as[client.CancelledRun](w.server, token, "POST", "/events/"+us.running[i]+"/cancel-and-skip"+in, "{}", 200)
		as[client.Event](w.server, token, "POST", "/scheduled-events/"+us.scheduled[i]+"/cancel"+in, "{}", 200)
		undo := as[client.Job](w.server, colleague, "POST", "/events/replay-batch"+in, `{"job":"`+us.jobs[i]+`"}`, 202)
		if job := w.awaitJob(colleague, undo.Id, ended); job.Replayed != 1 {
			t.Errorf("got %+v; want a colleague to undo the team's skip", job)
		}
	}
	until := `{"until":"` + time.Now().Add(time.Hour).UTC().Format(time.RFC3339) + `"}`
	as[client.Subscription](w.server, token, "POST", "/subscriptions/mail/pause", until, 200)
	as[client.Subscription](w.server, token, "POST", "/subscriptions/mail/resume", "{}", 200)

	// An unscoped permission keeps its meaning beside scoped ones.
	both := w.newToken("both", "viewer", "operator@mail")
	as[client.EventDetail](w.server, both, "GET", "/events/"+w.billing.failed[0], "", 200)
	as[client.Problem](w.server, both, "POST", "/events/"+w.billing.failed[0]+"/skip", "{}", 403)
	as[client.Problem](w.server, both, "POST", "/subscriptions/billing/pause", until, 403)
}

// An id that is unknown now may be another team's event when the job reaches it.
func TestTeamsJobLeavesAnEventThatAppearsLater(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	token := s.newToken("mail", "operator@mail")
	const id = "0198f0a0-0000-7000-8000-000000000002"
	p := as[client.BatchPreview](s, token, "POST", "/events/skip-batch", `{"dryRun":true,"ids":["`+id+`"]}`, 200)
	runStatements(t, s.env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id)
		values ('`+id+`', 'billing', 'a.b', 'a', '1', '{}', 'application/json', '{}', 't')`)
	job := as[client.Job](s, token, "POST", "/events/skip-batch", `{"preview":"`+p.Preview+`"}`, 202)
	job = s.awaitJob(token, job.Id, ended)
	if job.Replayed != 0 || job.Refused[0].Code != "not_found" {
		t.Errorf("got %+v; want the event refused as not found", job)
	}
}

func TestGroupsTakeScopedPermissions(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), outboxNamed("shop"), func(c *admin.Config) {
		c.ProxyUserHeader = "X-User"
		c.ProxyGroupsHeader = "X-Groups"
		c.TrustedProxies = []string{"127.0.0.0/8"}
		c.Groups = map[string][]string{"mail-team": {"operator@mail"}, "sms-team": {"viewer@sms"}}
	})
	depot := s.beside(outboxNamed("depot"))
	s.awaitOutbox("depot", adminIs(client.OutboxAdminRunning))
	ann := []string{"X-User: ann", "X-Groups: mail-team, sms-team"}
	for consumer, want := range map[string][2]int{"mail": {200, 200}, "sms": {200, 403}, "billing": {403, 403}} {
		path := base + "/events/" + depot.env.Write(mesh.Event{Consumer: consumer, Type: "a.b", AggregateType: "a", AggregateID: "1", Payload: []byte("{}")})[0].Row.ID
		if got := [2]int{s.raw("GET", path+"?outbox=*", "", ann).status, s.raw("POST", path+"/skip?outbox=depot", "{}", ann).status}; got != want {
			t.Errorf("showing and skipping an event of %s: got %v, want %v", consumer, got, want)
		}
	}
}

func TestScopedSetsHaveOnlyScopedPermissions(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	tokens := admin.NewTokens(operatorMesh(t, env), env.Log)
	token, _, err := tokens.Create(t.Context(), "mail", []string{"operator@mail"}, 0)
	want := "dead-letter:discard dead-letter:replay dead-letter:view event:replay event:skip event:update event:view job:update job:view subscription:update subscription:view"
	want = "outbox:" + strings.ReplaceAll(want, " ", "@mail outbox:") + "@mail"
	if got := strings.Join(token.Permissions, " "); err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	for _, name := range []string{"admin@mail", "*@mail", "operator@jetmesh-commands", "operator@", "@mail", "operator@*", "operator@mail@sms", "outbox:event:create@mail", "outbox:audit:view@mail"} {
		_, _, err := tokens.Create(t.Context(), "bad", []string{name}, 0)
		if field, ok := errors.AsType[*mesh.FieldError](err); !ok || field.Field != "permission" {
			t.Errorf("%s: got %v; want an error about the field permission", name, err)
		}
	}
}

func TestTeamThatSharesASubscriptionSeesOnlyItsState(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	s.env.Relay(outbox.RelayConfig{})
	var subs []mesh.Subscription
	for _, consumer := range []string{"mail", "billing"} {
		sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
			if d.AggregateID == "unpaid" {
				return mesh.Postpone(time.Hour, errors.New("not paid yet"))
			}
			return mesh.RetryAfter(time.Hour, errors.New("down"))
		})
		sub.Name = "shop"
		subs = append(subs, sub)
	}
	s.env.Handle(subs...)
	unpaid := meshtest.Event("billing")
	unpaid.AggregateID = "unpaid"
	written := s.env.Write(unpaid, meshtest.Event("billing"), meshtest.Event("mail"))
	postponed, head, ours := written[0].Row.ID, written[1].Row.ID, written[2].Row.ID
	meshtest.Await(t, "the reason", func() bool {
		return decoded[client.EventDetail](s, "GET", "/events/"+postponed, "").WaitReason.Code == "postponed"
	})
	s.env.AwaitStatus(ours, outbox.StatusFailed) // it does not wait for another subscriber's event
	token := s.newToken("mail", "operator@mail")
	if why := as[client.EventDetail](s, token, "GET", "/events/"+ours, "", 200).WaitReason; strings.Contains(fmt.Sprint(why), head) {
		t.Errorf("the reason names another team's event: %+v", why)
	}
	if p := as[client.BatchPreview](s, token, "POST", "/events/skip-batch", `{"dryRun":true,"ids":["`+postponed+`"]}`, 200); p.Planned > 0 {
		t.Errorf("the preview describes another team's event: %+v", p)
	}
	for name, want := range map[string]bool{"mail": false, "mailer": true} {
		verdict := as[client.Overview](s, s.newToken(name+"-viewer", "viewer@"+name), "GET", "/overview", "", 200).Verdict
		if strings.Contains(verdict, "No service has subscribed as "+name) != want {
			t.Errorf("with the rights for %s, the overview says: %s", name, verdict)
		}
	}
	decoded[client.Subscription](s, "POST", "/subscriptions/shop/pause", `{"until":"`+time.Now().Add(time.Hour).UTC().Format(time.RFC3339)+`"}`)
	meshtest.Await(t, "the team's overview to name the pause", func() bool {
		return strings.Contains(fmt.Sprint(as[client.Overview](s, token, "GET", "/overview", "", 200).Causes), "has the state paused")
	})
}

func TestTeamKeepsTheDeadLettersOfARemovedSubscription(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	_, stop := env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("refused"))
	}))
	env.AwaitStatus(env.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
	stop()
	m := env.NewMesh()
	if err := m.JetStream().DeleteConsumer(t.Context(), m.Names.EventsStream(), m.Names.OwnerDurable("mail")); err != nil {
		t.Fatal(err)
	}
	s := serve(t, env)
	token := s.newToken("mail", "operator@mail")
	meshtest.Await(t, "the dead letter", func() bool {
		return len(as[client.DeadLetterPage](s, token, "GET", "/dead-letters", "", 200).Items) == 1
	})
}
