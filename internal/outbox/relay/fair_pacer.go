package relay

import (
	"cmp"
	"slices"
	"strings"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/tenant"
)

// A pacer is the owner of a consumer whose tenants take turns. The stream is kept short for it.
type pacer struct {
	durable string
	fairBy  string // "" for a router of webhooks, whose events take turns if they have a tenant
}

func (p pacer) isRouter() bool { return p.fairBy == "" }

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

func pacersOf(list []meshtype.Durable) map[string]pacer {
	pacers := map[string]pacer{}
	for _, d := range list {
		for _, consumer := range d.Consumers {
			if subscribers.IsFair(d) {
				pacers[consumer] = pacer{d.Name, d.FairBy}
			}
		}
	}
	return pacers
}

// setPacersLocked replaces the pacers. A consumer whose queues no longer fit gets no events until they are dropped.
func (t *routes) setPacersLocked(list []meshtype.Durable) {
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
