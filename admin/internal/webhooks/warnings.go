package webhooks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

// savedEndpoint builds the response to a created or changed endpoint, with its warnings.
func savedEndpoint(e, before *endpoints.Endpoint, st *webhook.State, warnings ...string) client.WebhookEndpoint {
	answer := endpointOf(e, st)
	answer.Warnings = append(warnings, e.Warnings(before)...)
	return answer
}

// repeatedEndpoint warns if the caller can see another endpoint with the name and URL of e.
func (s *Handlers) repeatedEndpoint(ctx context.Context, e *endpoints.Endpoint) []string {
	list, _ := s.visibleEndpoints(ctx) // e is stored, so an error must not fail the request
	for _, other := range list {
		if other.ID != e.ID && other.Name == e.Name && other.Settings.URL == e.Settings.URL {
			return []string{fmt.Sprintf("endpoint %s has the same name and URL, so events that match both are sent twice: to undo this, run `jetmesh webhooks rm %s`", other.ID, e.ID)}
		}
	}
	return nil
}

// missedTopics warns if a newly named type is published, but not copied for any consumer of e. The same type may be
// written too, so this is no reason to refuse. An owner can still subscribe.
func (s *Handlers) missedTopics(ctx context.Context, e *endpoints.Endpoint, typesBefore []string) []string {
	added := slices.DeleteFunc(slices.Clone(e.Types), func(t string) bool { return t == "*" || slices.Contains(typesBefore, t) })
	if len(added) == 0 || e.TakesTopics() || e.Owner || !access.ActorOf(ctx).May(access.ViewSubscriptions) {
		return nil
	}
	m, err := topicwatch.ReadMesh(ctx, s.Mesh)
	if err != nil { // e is stored, so an error must not fail the request
		return nil
	}
	missed := slices.DeleteFunc(m.NotCopiedFor(e.Consumers), func(topic string) bool { return !webhook.MatchesType(added, topic) })
	if len(missed) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the endpoint gets no published events of %s, only those that are written for %s: to get them, create an endpoint for topics (--topic)",
		strings.Join(missed, ", "), strings.Join(e.Consumers, ", "))}
}

// remainingPause warns if a new URL must wait out the pause that the old one asked for.
func (s *Handlers) remainingPause(e, before *endpoints.Endpoint, st *webhook.State) []string {
	if e.Settings.URL == before.Settings.URL || !st.PausedUntil.After(s.Mesh.Now()) {
		return nil
	}
	return []string{fmt.Sprintf("the pause that the old URL asked for with Retry-After lasts until %s: to end it, run `jetmesh webhooks enable %s`",
		st.PausedUntil.UTC().Format(time.RFC3339), e.ID)}
}

// droppedByPut returns warnings about the settings that a PUT has reset because its body left them out. The command
// line, which always sends every setting, recognizes these warnings by their first word.
func droppedByPut(b *client.WebhookEndpointInput, before *endpoints.Endpoint) (warnings []string) {
	old := &before.Settings
	if b.EventTypes == nil && len(before.Types) > 0 {
		warnings = append(warnings, "PUT without eventTypes has removed the filter "+strings.Join(before.Types, ", ")+": the endpoint now gets every type that it is allowed")
	}
	if b.Headers == nil && len(old.Headers) > 0 {
		warnings = append(warnings, "PUT without headers has removed "+strings.Join(slices.Sorted(maps.Keys(old.Headers)), ", ")+": send them again with their values")
	}
	var reset []string
	for field, dropped := range map[string]bool{
		"signingEnabled":        b.SigningEnabled == nil && old.Signing != nil && !*old.Signing,
		"retryClientErrors":     b.RetryClientErrors == nil && old.RetryClientErrors != nil && !*old.RetryClientErrors,
		"signatureScheme":       b.SignatureScheme == "" && old.Scheme != "" && !before.DefaultScheme,
		"method":                b.Method == "" && old.Method != "",
		"contentType":           b.ContentType == "" && old.ContentType != "",
		"successStatusMin":      b.SuccessStatusMin == 0 && old.SuccessMin != 0,
		"successStatusMax":      b.SuccessStatusMax == 0 && old.SuccessMax != 0,
		"requestTimeoutSeconds": b.RequestTimeoutSeconds == 0 && old.RequestTimeout != 0,
		"concurrency":           b.Concurrency == 0 && old.Concurrency != 0,
		"ratePerSecond":         b.RatePerSecond == 0 && old.Rate != 0,
		"maxRetries":            b.MaxRetries == 0 && before.MaxRetries != 0,
		"disableAfterSeconds":   b.DisableAfterSeconds == 0 && old.DisableAfter != 0,
	} {
		if dropped {
			reset = append(reset, field)
		}
	}
	slices.Sort(reset)
	if len(reset) > 0 {
		warnings = append(warnings, "PUT has reset the omitted fields to their defaults: "+strings.Join(reset, ", "))
	}
	return warnings
}

// clearedReports names the reports of refills that enabling an endpoint has cleared.
func clearedReports(st, before *webhook.State) (warnings []string) {
	if st.LostSince.IsZero() && !before.LostSince.IsZero() {
		warnings = append(warnings, "cleared the report that the endpoint may have lost events since "+before.LostSince.UTC().Format(time.RFC3339))
	}
	if st.Unsent.Resent != before.Unsent.Resent || st.Unsent.TypesSince.IsZero() && !before.Unsent.TypesSince.IsZero() {
		warnings = append(warnings, "cleared the report of the events that the endpoint was not allowed to get")
	}
	return warnings
}
