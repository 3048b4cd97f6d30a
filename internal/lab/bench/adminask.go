package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"time"

	"jetmesh/admin"
	"jetmesh/internal/obs/measure"
)

// An adminClient sends requests to the admin API.
type adminClient struct {
	url, token string
	http       *http.Client
}

var adminAddress = regexp.MustCompile(`admin API at (http://\S+)`)

// startAdmin starts `jetmesh serve` with only the admin role, and waits until /readyz returns 200.
func (p *phase) startAdmin(ctx context.Context) (*adminClient, error) {
	_, token, err := admin.NewTokens(p.mesh, p.Logger).Create(ctx, "bench", []string{"*"}, 0)
	if err != nil {
		return nil, err
	}
	process, _, err := p.startServing(ctx, "admin", "jetmesh serve: ready", "serve", "--roles", "admin", "--admin-listen", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	found := adminAddress.FindStringSubmatch(process.output.tail())
	if found == nil {
		return nil, fmt.Errorf("the admin server did not print its address: %s", process.output.tail())
	}
	api := &adminClient{url: found[1], token: token, http: &http.Client{Timeout: time.Minute, Transport: &http.Transport{}}}
	p.stops = append(p.stops, func() error { api.http.CloseIdleConnections(); return nil })
	return api, await(ctx, "the admin to be ready", 5*time.Millisecond, func() (int, error) {
		answer, err := api.get(ctx, api.url+"/readyz")
		if err != nil {
			return 0, err
		}
		defer answer.Body.Close()
		if _, err := io.Copy(io.Discard, answer.Body); err != nil {
			return 0, err
		}
		return answer.StatusCode - http.StatusOK, nil
	})
}

func (a *adminClient) get(ctx context.Context, url string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return nil, err
	}
	return a.http.Do(req)
}

// call sends a request to the admin API, and decodes the JSON response into answer unless answer is nil.
func (a *adminClient) call(ctx context.Context, method, path string, body, answer any) error {
	var sent io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return err
		}
		sent = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, method, a.url+"/api/v1/admin/outbox"+path, sent)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+a.token)
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	got, err := a.http.Do(req)
	if err != nil {
		return err
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	if got.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s: %s", method, path, got.Status, text)
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(text, answer)
}

// A requestKind is one kind of request to time. Several kinds can share a figure, which gets their highest p99.
type requestKind struct {
	name   string
	path   func(i int) string
	figure *float64
}

// measureRequests times each kind of request, one request at a time.
func (b *bench) measureRequests(ctx context.Context, api *adminClient, r *Admin) error {
	kinds, err := b.requestKinds(ctx, api, r)
	if err != nil {
		return err
	}
	for _, kind := range kinds {
		if err := api.call(ctx, "GET", kind.path(0), nil, nil); err != nil { // opens the connection
			return err
		}
		took := make([]time.Duration, b.Requests)
		for i := range took {
			began := time.Now()
			if err := api.call(ctx, "GET", kind.path(i), nil, nil); err != nil {
				return err
			}
			took[i] = time.Since(began)
		}
		slices.Sort(took)
		p50, p99 := round(measure.Milliseconds(percentile(took, 50)), 3), round(measure.Milliseconds(percentile(took, 99)), 3)
		*kind.figure = max(*kind.figure, p99)
		r.Each = append(r.Each, AdminRequest{kind.name, p50, p99})
		b.logf("%s: p50 %.2f ms, p99 %.2f ms", kind.name, p50, p99)
	}
	return nil
}

func (b *bench) requestKinds(ctx context.Context, api *adminClient, r *Admin) ([]requestKind, error) {
	failed, err := b.failedEvents(ctx)
	if err != nil {
		return nil, err
	}
	random := rand.New(rand.NewPCG(1, 2))
	any := func() *failedEvent { return &failed[random.IntN(len(failed))] }
	var first struct{ NextCursor string }
	if err := api.call(ctx, "GET", "/events", nil, &first); err != nil {
		return nil, err
	}
	var failures struct {
		Groups []struct{ Fingerprint string }
	}
	if err := api.call(ctx, "GET", "/failure-groups", nil, &failures); err != nil {
		return nil, err
	}
	if len(failures.Groups) == 0 {
		return nil, errors.New("no failure group is found")
	}
	now := time.Now()
	at := func(back time.Duration) string { return now.Add(-back).UTC().Format(time.RFC3339Nano) }
	span := time.Duration(b.Stored) * 10 * time.Millisecond // the rows' creation times cover this span
	var kinds []requestKind
	list := func(name string, query func() url.Values) {
		kinds = append(kinds, requestKind{"events " + name, func(int) string { return "/events?" + query().Encode() }, &r.List})
	}
	fixed := func(pairs ...string) func() url.Values {
		v := url.Values{}
		for i := 0; i < len(pairs); i += 2 {
			v.Add(pairs[i], pairs[i+1])
		}
		return func() url.Values { return v }
	}
	list("all", fixed())
	list("next page", fixed("cursor", first.NextCursor))
	list("failed", fixed("status", "failed"))
	list("pending", fixed("status", "pending"))
	list("failed of consumer and type", fixed("status", "failed", "consumer", consumer, "eventType", failedTypes[1]))
	list("consumer", fixed("consumer", consumer))
	list("type", fixed("eventType", failedTypes[0]))
	list("unknown type", fixed("eventType", "order.none"))
	list("two consumers and types", fixed("consumer", consumer+"-3", "consumer", consumer+"-5", "eventType", "order.done-7", "eventType", "order.done-8"))
	list("dispatched of type", fixed("status", "dispatched", "eventType", "order.done-7"))
	list("failed and skipped", fixed("status", "failed", "status", "skipped"))
	list("latest failures", fixed("sort", "failed"))
	list("latest failures of type", fixed("sort", "failed", "eventType", failedTypes[1]))
	list("failures since", fixed("failedFrom", at(span/100), "exhausted", "true"))
	list("errorCode", fixed("errorCode", "error", "exhausted", "false"))
	list("fingerprint", fixed("fingerprint", failures.Groups[0].Fingerprint))
	list("time", fixed("createdFrom", at(span/2), "createdTo", at(span/2-span/10)))
	list("aggregateId", func() url.Values { return fixed("aggregateId", any().AggregateID)() })
	list("traceId", func() url.Values { return fixed("traceId", any().TraceID)() })
	list("idempotencyKey", func() url.Values { return fixed("idempotencyKey", any().IdempotencyKey)() })
	search := func(name, path string) { // a search reads every failure, so it counts toward no figure
		kinds = append(kinds, requestKind{"search " + name, func(int) string { return path }, new(float64)})
	}
	search("events, no match", "/events?errorText=no+such+error")
	search("events, no match, latest failures", "/events?errorText=no+such+error&sort=failed")
	search("failure groups, all match", "/failure-groups?errorText=LEDGER")
	commands := func(name string, query func() url.Values) {
		kinds = append(kinds, requestKind{"commands " + name, func(int) string { return "/compensation-commands?" + query().Encode() }, &r.CommandList})
	}
	anyCommand := func() int { return random.IntN(b.Commands) }
	commands("all", fixed())
	commands("failed", fixed("status", "failed"))
	commands("pending", fixed("status", "pending"))
	commands("unknown type", fixed("commandType", "order.none"))
	commands("aggregateId", func() url.Values { return fixed("aggregateId", fmt.Sprintf("ORDER-%d", anyCommand()/3))() })
	commands("traceId", func() url.Values { return fixed("traceId", fmt.Sprintf("%032x", anyCommand()/3+1))() })
	commands("idempotencyKey", func() url.Values { return fixed("idempotencyKey", commandKey(anyCommand()))() })
	trace := func(name string, id func() string) {
		kinds = append(kinds, requestKind{"trace " + name, func(int) string { return "/trace/" + url.PathEscape(id()) }, &r.Trace})
	}
	trace("of event", func() string { return any().ID })
	trace("of key", func() string { return any().IdempotencyKey })
	trace("of aggregate", func() string { return any().AggregateID })
	trace("of trace id", func() string { return any().TraceID })
	return append(kinds,
		requestKind{"event", func(int) string { return "/events/" + any().ID }, &r.Detail},
		requestKind{"failure summary", func(int) string { return "/events/failure-summary" }, &r.Summary},
		requestKind{"failure groups", func(int) string { return "/failure-groups" }, &r.Groups},
		requestKind{"command", func(int) string { return "/compensation-commands/" + commandID(anyCommand()) }, &r.CommandDetail},
		requestKind{"command failure summary", func(int) string { return "/compensation-commands/failure-summary" }, &r.CommandSummary}), nil
}
