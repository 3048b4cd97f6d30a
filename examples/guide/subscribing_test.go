package guide

import (
	"testing"

	"jetmesh/outbox/outboxtest"
)

func TestRenewalPlacesItsOrder(t *testing.T) {
	s := newShop(t)
	s.Handle(Renewals(s.box))
	s.Settle()
	id := outboxtest.Publish(s.Env, RenewalDue, order.ID, order)
	s.Settle()
	s.RequireHandled(s.Copy(id, "renewals"))
	s.RequirePublished(1, "order.placed")
	s.want(`select count(*) from orders`, "1")
}
