package webhooks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// There are two kinds of endpoint. A created endpoint was added through the API, and has an id. A configured endpoint
// is defined in a process's settings, and is addressed as <subscription>.<key>. The admin server knows only a
// configured endpoint's state.

// parseConfiguredID splits a configured endpoint's id into its keys in [webhook.States]. It reports false for any other
// id.
func parseConfiguredID(id string) (subscription, key string, ok bool) {
	subscription, key, ok = strings.Cut(id, ".")
	_, made := endpoints.IDOf(subscription)
	return subscription, key, ok && !made && subscription != "" && !strings.ContainsAny(id, "*> ") && !strings.Contains(id, "..") && !strings.HasSuffix(id, ".")
}

// endpoint reads a created or a configured endpoint, with its state and version. It reports another tenant's endpoint
// as not found.
func (s *Handlers) endpoint(ctx context.Context, id string) (e endpoints.Endpoint, st webhook.State, version string, err error) {
	subscription, key, configured := parseConfiguredID(id)
	if !configured {
		if e, err = s.Endpoints.Get(ctx, id); err != nil {
			return e, st, "", err
		}
		subscription = endpoints.SubscriptionOf(id)
		key = endpoints.StateKey
	}
	if !access.TenantOf(ctx).CanSee(&e) {
		return endpoints.Endpoint{}, st, "", fmt.Errorf("%w: %.80s", endpoints.ErrNotFound, id)
	}
	if st, err = s.EndpointStates.Get(ctx, subscription, key); err != nil {
		return e, st, "", err
	}
	if configured && st == (webhook.State{}) {
		return e, st, "", fmt.Errorf("%w: %.80q; an endpoint from a process's settings appears only after it was disabled or has failed", endpoints.ErrNotFound, id)
	}
	return e, access.TenantOf(ctx).RedactState(st), versionOf(&e, &st), nil
}

func versionOf(e *endpoints.Endpoint, st *webhook.State) string {
	version := strconv.FormatUint(e.Revision, 10)
	if !st.ChangedAt.IsZero() {
		version += "-" + strconv.FormatInt(st.ChangedAt.UnixMilli(), 10)
	}
	return version
}

// matchEndpoint reads an endpoint, and checks If-Match against its version.
func (s *Handlers) matchEndpoint(ctx context.Context, id, ifMatch string) (endpoints.Endpoint, webhook.State, error) {
	e, st, version, err := s.endpoint(ctx, id)
	if err == nil {
		err = handler.CheckMatch(ifMatch, version)
	}
	return e, st, err
}

// matchCreatedEndpoint is like matchEndpoint, but refuses configured endpoints.
func (s *Handlers) matchCreatedEndpoint(ctx context.Context, id, ifMatch string) (endpoints.Endpoint, webhook.State, error) {
	if _, _, configured := parseConfiguredID(id); configured {
		return endpoints.Endpoint{}, webhook.State{}, fmt.Errorf("%w: %.80q; this endpoint can only be changed in its process's settings", endpoints.ErrNotFound, id)
	}
	return s.matchEndpoint(ctx, id, ifMatch)
}

// ListWebhookEndpoints returns the created endpoints that the caller may see, oldest first. For an operator, it adds
// the configured endpoints that have a stored state.
func (s *Handlers) ListWebhookEndpoints(ctx context.Context, r handler.In[client.ListWebhookEndpointsParams, handler.None]) (handler.Out, error) {
	list, err := s.visibleEndpoints(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	known, err := s.EndpointStates.All(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	states := map[string]webhook.State{}
	var configured []client.WebhookEndpoint
	for _, k := range known {
		if id, made := endpoints.IDOf(k.Subscription); made {
			states[id] = access.TenantOf(ctx).RedactState(k.State)
		} else if access.TenantOf(ctx) == nil && r.Params.Tenant == "" {
			configured = append(configured, configuredEndpointOf(k.Subscription, k.Endpoint, &k.State))
		}
	}
	var waiting map[string]int
	if slices.ContainsFunc(list, (*endpoints.Endpoint).Queued) {
		waiting = s.QueueBacklog(ctx, "*")
	}
	list = slices.DeleteFunc(list, func(e *endpoints.Endpoint) bool { return r.Params.Tenant != "" && e.Tenant != r.Params.Tenant })
	items := make([]client.WebhookEndpoint, len(list), len(list)+len(configured))
	for i, e := range list {
		items[i] = endpointOf(e, new(states[e.ID]))
		items[i].Waiting = waiting[items[i].Subscription]
		items[i].WaitingUnknown = e.Queued() && waiting == nil
	}
	s.countEndpoints(ctx, items)
	items = append(items, configured...)
	s.addHealth(ctx, items)
	return handler.Out{Body: client.WebhookEndpointList{Items: items}}, nil
}

// CreateWebhookEndpoint stores a new endpoint, which receives the events that are published from now on.
func (s *Handlers) CreateWebhookEndpoint(ctx context.Context, r handler.In[client.CreateWebhookEndpointParams, client.WebhookEndpointInput]) (handler.Out, error) {
	e := endpointFrom(r.Body, endpoints.Endpoint{})
	if err := access.CheckEndpointConsumers(ctx, e.Consumers); err != nil {
		return handler.Out{}, err
	}
	if err := s.admitEndpoint(ctx, &e, new(endpoints.Endpoint)); err != nil {
		return handler.Out{}, withEndpointFieldNames(err)
	}
	e, err := s.Endpoints.CreateIf(ctx, e, access.ActorOf(ctx).Name, access.TenantOf(ctx).CheckEndpointLimit)
	if err != nil {
		return handler.Out{}, withEndpointFieldNames(err)
	}
	s.Backup.Save(ctx, backup.Endpoint, e.ID)
	if err := s.Endpoints.Place(ctx, &e); err != nil {
		s.Mesh.Logger().Debug().Err(err).Str("endpoint", e.ID).Msg("cannot create the queue or durable of a webhook endpoint; retrying later")
	}
	var st webhook.State
	warnings := slices.Concat(s.missedTopics(ctx, &e, nil), s.repeatedEndpoint(ctx, &e))
	return handler.Out{Status: 201, ETag: handler.ETag(versionOf(&e, &st)), Body: savedEndpoint(&e, new(endpoints.Endpoint), &st, warnings...)}, nil
}

// GetWebhookEndpoint returns one created or configured endpoint.
func (s *Handlers) GetWebhookEndpoint(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	e, st, version, err := s.endpoint(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	shown := shownEndpoint(r.Id, &e, &st)
	if shown.Queued {
		waiting := s.QueueBacklog(ctx, shown.Subscription)
		shown.Waiting = waiting[shown.Subscription] + s.unrouted(ctx, &e)
		shown.WaitingUnknown = waiting == nil
	} else if !shown.Configured { // those share their subscription
		shown.Waiting, shown.WaitingUnknown = s.durableBacklog(ctx, shown.Subscription)
	}
	all := []client.WebhookEndpoint{shown}
	s.addHealth(ctx, all)
	return handler.Out{ETag: handler.ETag(version), Body: all[0]}, nil
}

// unrouted counts the events that wait at an endpoint's routers while no process runs them. They may not pass its filters.
func (s *Handlers) unrouted(ctx context.Context, e *endpoints.Endpoint) (n int) {
	if unserved, _ := subhealth.QueuesUnserved(ctx, s.Mesh); !unserved { // the queue's count reports an outage
		return 0
	}
	for _, consumer := range e.Consumers {
		lag, _ := s.durableBacklog(ctx, endpoints.RouterOf(consumer))
		// Only the rows show an aggregate's later events, and only NATS shows those of other outboxes.
		rows := 0
		counts, _ := operator.Schema(s.Schema).CountStates(ctx, s.DB, operator.Query{Consumers: []string{taps.RouterConsumer(consumer)}, States: []string{eventstate.Waiting}})
		for _, c := range counts.Counts {
			rows += c.Events
		}
		n += max(lag, rows)
	}
	return n
}

// durableBacklog counts the events that a subscription has not acked.
func (s *Handlers) durableBacklog(ctx context.Context, subscription string) (n int, unknown bool) {
	sub, err := engine.Of(s.Mesh).Registry.Subscription(ctx, subscription)
	if err != nil {
		s.Mesh.Logger().Debug().Err(err).Msg("count the events that wait for webhook endpoints")
	}
	return int(sub.Lag()), err != nil && problem.Outage(err) != nil
}

// UpdateWebhookEndpoint replaces an endpoint's settings. Masked values and an omitted secret stay unchanged.
func (s *Handlers) UpdateWebhookEndpoint(ctx context.Context, r handler.In[client.UpdateWebhookEndpointParams, client.WebhookEndpointInput]) (handler.Out, error) {
	old, st, err := s.matchCreatedEndpoint(ctx, r.Id, r.Params.IfMatch)
	if err == nil {
		err = access.CheckEndpointConsumers(ctx, old.Consumers)
	}
	if err != nil {
		return handler.Out{}, err
	}
	e := endpointFrom(r.Body, old.Shown())
	e.ID, e.Revision = r.Id, old.Revision
	if len(e.Consumers) == 0 {
		e.Consumers = old.Consumers
	}
	if err := s.admitEndpoint(ctx, &e, &old); err != nil {
		return handler.Out{}, withEndpointFieldNames(err)
	}
	if e, err = s.Endpoints.Update(ctx, e, access.ActorOf(ctx).Name); err != nil {
		return handler.Out{}, withEndpointFieldNames(err)
	}
	s.Backup.Save(ctx, backup.Endpoint, e.ID)
	warnings := slices.Concat(droppedByPut(r.Body, &old), s.missedTopics(ctx, &e, old.Types), s.remainingPause(&e, &old, &st))
	if old.Undecided() && !e.Undecided() && !st.Unsent.TenantsSince.IsZero() {
		st.Unsent.ChosenAt = e.UpdatedAt
		warnings = append(warnings, "the endpoint has missed tenants' events: to send them, run `jetmesh webhooks resend "+e.ID+" --missed`")
	}
	return handler.Out{ETag: handler.ETag(versionOf(&e, &st)), Body: savedEndpoint(&e, &old, &st, warnings...)}, nil
}

// DeleteWebhookEndpoint deletes an endpoint. Package hookkeeper deletes its queue or durable.
func (s *Handlers) DeleteWebhookEndpoint(ctx context.Context, r handler.In[client.DeleteWebhookEndpointParams, handler.None]) (handler.Out, error) {
	old, st, err := s.matchCreatedEndpoint(ctx, r.Id, r.Params.IfMatch)
	if err != nil {
		return handler.Out{}, err
	}
	if old, err = s.Endpoints.Remove(ctx, r.Id, old.Revision); err != nil {
		return handler.Out{}, err
	}
	s.Backup.Save(ctx, backup.Endpoint, old.ID)
	return handler.Out{Body: endpointOf(&old, &st)}, nil
}

// EnableWebhookEndpoint resumes deliveries to an endpoint, starting with the events that have waited.
func (s *Handlers) EnableWebhookEndpoint(ctx context.Context, r handler.In[client.EnableWebhookEndpointParams, client.Action]) (handler.Out, error) {
	if e, _, _, err := s.endpoint(ctx, r.Id); err == nil && strings.HasSuffix(e.Settings.URL, endpoints.Hidden) { // the endpoint was restored from a backup without secrets
		return handler.Out{}, withEndpointFieldNames(&mesh.FieldError{Field: "url", Reason: "is masked: set the full URL, headers and a secret first"})
	}
	shown, tag, err := s.switchEndpoint(ctx, r.Id, r.Params.IfMatch, r.Body, false)
	return handler.Out{ETag: tag, Body: shown}, err
}

// DisableWebhookEndpoint holds an endpoint's events back until it is enabled.
func (s *Handlers) DisableWebhookEndpoint(ctx context.Context, r handler.In[client.DisableWebhookEndpointParams, client.Action]) (handler.Out, error) {
	shown, tag, err := s.switchEndpoint(ctx, r.Id, r.Params.IfMatch, r.Body, true)
	return handler.Out{ETag: tag, Body: shown}, err
}

func (s *Handlers) switchEndpoint(ctx context.Context, id, ifMatch string, body *client.Action, disable bool) (client.WebhookEndpoint, string, error) {
	e, before, err := s.matchEndpoint(ctx, id, ifMatch)
	if err != nil {
		return client.WebhookEndpoint{}, "", err
	}
	subscription, key, configured := parseConfiguredID(id)
	if !configured {
		subscription = endpoints.SubscriptionOf(id)
		key = endpoints.StateKey
	}
	reason := ""
	if body != nil {
		reason = body.Reason
	}
	var st webhook.State
	switch by := access.ActorOf(ctx).Name; {
	case access.TenantOf(ctx) != nil:
		if st, err = s.EndpointStates.SetAsTenant(ctx, subscription, key, disable, by, reason); err == nil && st.Disabled != disable {
			err = problem.New(403, problem.CodeDenied, "an operator has disabled the endpoint: ask an operator to enable it")
		}
	case disable:
		st, err = s.EndpointStates.Disable(ctx, subscription, key, by, reason)
	default:
		st, err = s.EndpointStates.Enable(ctx, subscription, key, by, reason)
	}
	s.Backup.Save(ctx, backup.State, subscription+"."+key)
	st = access.TenantOf(ctx).RedactState(st)
	shown := shownEndpoint(id, &e, &st)
	shown.Warnings = clearedReports(&st, &before)
	return shown, handler.ETag(versionOf(&e, &st)), err
}

const defaultOverlap = 24 * time.Hour

// RotateWebhookSecret gives an endpoint a new secret. During the overlap, requests are also signed with the old one.
func (s *Handlers) RotateWebhookSecret(ctx context.Context, r handler.In[client.RotateWebhookSecretParams, client.WebhookRotation]) (handler.Out, error) {
	old, st, err := s.matchCreatedEndpoint(ctx, r.Id, r.Params.IfMatch)
	if err != nil {
		return handler.Out{}, err
	}
	overlap := time.Duration(r.Body.OverlapSeconds) * time.Second
	if !r.Body.ExpireNow {
		overlap = cmp.Or(overlap, defaultOverlap)
	} else if overlap != 0 {
		return handler.Out{}, withEndpointFieldNames(&mesh.FieldError{Field: "overlapSeconds", Reason: "cannot be given with expireNow: leave out one of the two"})
	}
	if s.Backup.LacksKey() {
		if err := (handler.Secrets{"secret": {r.Body.Secret}}).RefuseNew(); err != nil {
			return handler.Out{}, withEndpointFieldNames(err)
		}
	}
	e, err := s.Endpoints.Rotate(ctx, r.Id, r.Body.Secret, overlap, old.Revision, access.ActorOf(ctx).Name)
	if err != nil {
		return handler.Out{}, withEndpointFieldNames(err)
	}
	s.Backup.Save(ctx, backup.Endpoint, e.ID)
	return handler.Out{ETag: handler.ETag(versionOf(&e, &st)), Body: savedEndpoint(&e, &old, &st)}, nil
}

// pingTimeout is shorter than the default request timeout, so that a ping that times out still gets its result.
const pingTimeout = 5 * time.Second

// PingWebhookEndpoint sends an event of type webhook.ping to an endpoint, even if it is disabled.
func (s *Handlers) PingWebhookEndpoint(ctx context.Context, r handler.In[client.PingWebhookEndpointParams, client.Action]) (handler.Out, error) {
	e, _, err := s.matchCreatedEndpoint(ctx, r.Id, "")
	if err != nil {
		return handler.Out{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	a, err := endpoints.Ping(ctx, s.Mesh, e, s.WebhookClient())
	if err != nil {
		return handler.Out{}, withEndpointFieldNames(err)
	}
	return handler.Out{Body: webhookAttemptOf(&a)}, nil
}
