package doctor

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/webhooks/endpoints"
)

// recentHeadersSQL lists the headers with the lower-case names $2 in the newest events of the consumers $1.
const recentHeadersSQL = `
select distinct c.consumer, h.key || '=' || h.value
from unnest($1::text[]) c (consumer),
	lateral (select headers from {{schema}}.outbox where consumer = any(array[c.consumer]) order by consumer desc, seq desc limit 1000) o,
	jsonb_each_text(o.headers) h
where lower(h.key) = any($2) and h.value is not null`

// checkEndpointFilters reports the endpoints whose tenant or filter only resembles recent events' headers: it differs by
// case, or is a list that has their value.
var checkEndpointFilters = check{"topics.misspelt", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	all, _ := endpoints.NewRegistry(e.m).List(ctx) // not every NATS user may read them
	recent, err := e.readRecentHeaders(ctx, all)
	for _, endpoint := range all {
		headers := endpoint.Headers()
		for _, name := range slices.Sorted(maps.Keys(headers)) {
			filter := name + "=" + headers[name]
			var spellings []string
			for _, value := range append(strings.Split(headers[name], ","), headers[name]) {
				for _, consumer := range endpoint.Consumers {
					spellings = append(spellings, recent[foldedHeader{consumer, strings.ToLower(name + "=" + value)}]...)
				}
			}
			if len(spellings) == 0 || slices.Contains(spellings, filter) {
				continue
			}
			meant := slices.Min(spellings)
			remedy := "case matters: if that is meant, correct it with `jetmesh webhooks update " + endpoint.ID + " --match`"
			if name == endpoints.TenantHeader && endpoint.Tenant != "" {
				remedy = "case matters: if that is meant, create the endpoint again with that --tenant"
			}
			if !strings.EqualFold(meant, filter) {
				remedy = "a comma separates nothing: with `jetmesh webhooks update " + endpoint.ID + "`, give each header its own --match. Each value needs its own endpoint"
			}
			f := ok("endpoint %s: it takes only events with %s, but recent events have %s", endpoint.Name, filter, meant).
				fact(EndpointFact, endpoint.Name).fact("filter", filter).fact("resembles", meant).level(Warning, "%s", remedy).advises(advice.EndpointFilter)
			f.Subject = endpoint.ID
			findings = append(findings, f)
		}
	}
	return truncateEndpoints(findings), err
}}

// A foldedHeader is a header of a consumer's events, as name=value in lower case.
type foldedHeader struct{ consumer, header string }

// readRecentHeaders returns how recent events spell the headers by which the endpoints filter.
func (e *examination) readRecentHeaders(ctx context.Context, all []endpoints.Endpoint) (map[foldedHeader][]string, error) {
	consumers, names := map[string]bool{}, map[string]bool{}
	for _, endpoint := range all {
		for name := range endpoint.Headers() {
			names[strings.ToLower(name)] = true
			for _, consumer := range endpoint.Consumers {
				consumers[consumer] = true
			}
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	spellings := map[foldedHeader][]string{}
	err := e.read(ctx, func(tx pgx.Tx) error {
		var consumer, header string
		rows, _ := tx.Query(ctx, e.Schema.SQL(recentHeadersSQL), slices.Collect(maps.Keys(consumers)), slices.Collect(maps.Keys(names))) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&consumer, &header}, func() error {
			key := foldedHeader{consumer, strings.ToLower(header)}
			spellings[key] = append(spellings[key], header)
			return nil
		})
		return err
	})
	return spellings, err
}
