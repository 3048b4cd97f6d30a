package relay

import (
	"cmp"
	"slices"
	"strings"

	"jetmesh/internal/natsx/hookstream"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// A pacer says for whom a fair consumer's stream is kept short.
//
// All readers of a consumer share its messages, and so its pace. Usually a fair owner sets it. But a webhook endpoint
// must wait neither for an owner nor for another endpoint. So where endpoints listen, the fastest reader sets the pace.
// That is an endpoint which skips the flood of another tenant, or the router in front of the endpoints' queues.
type pacer struct {
	fairBy   string   // the owner's; "" if the consumer has only taps
	hooked   bool     // webhook endpoints listen
	durables []string // the fastest of these sets the pace
}

// tenantOf ignores the case of the header's name, as an event's validation does.
func (p pacer) tenantOf(it *item) string {
	header := cmp.Or(p.fairBy, tenant.Header)
	if value, found := it.event.Headers[header]; found {
		return value
	}
	for name, value := range it.event.Headers {
		if strings.EqualFold(name, header) {
			return value
		}
	}
	return ""
}

// pacersOf returns the pacer of each consumer that has a fair owner, or webhook endpoints and no owner.
func pacersOf(list []mesh.Durable) map[string]pacer {
	pacers := map[string]pacer{}
	for _, d := range list {
		if d.Kind == mesh.KindTap && hookstream.IsWebhooks(d.Subscription) {
			for _, consumer := range d.Consumers {
				pacers[consumer] = pacer{hooked: true}
			}
		}
	}
	for _, d := range list {
		for _, consumer := range d.Consumers {
			p := pacers[consumer]
			switch {
			case d.Kind == mesh.KindOwner && d.FairBy == "":
				delete(pacers, consumer)
			case d.Kind == mesh.KindOwner, p.hooked:
				p.fairBy = cmp.Or(p.fairBy, d.FairBy)
				p.durables = append(p.durables, d.Name)
				pacers[consumer] = p
			}
		}
	}
	return pacers
}

// setPacersLocked replaces the pacers. A consumer whose queues no longer fit gets no events until they are dropped.
func (t *routes) setPacersLocked(list []mesh.Durable) {
	pacers := pacersOf(list)
	for consumer, before := range t.allPacers() {
		now, fair := pacers[consumer]
		if (!fair || now.fairBy != before.fairBy) && !slices.Contains(t.consumersToRead, consumer) {
			t.consumersToRead = append(t.consumersToRead, consumer)
		}
	}
	t.pacers.Store(&pacers)
}

func (t *routes) allPacers() map[string]pacer {
	if pacers := t.pacers.Load(); pacers != nil {
		return *pacers
	}
	return nil
}

// pacerOf takes no lock, because it is asked about every event.
func (t *routes) pacerOf(consumer string) (p pacer, fair bool) {
	p, fair = t.allPacers()[consumer]
	return p, fair
}
