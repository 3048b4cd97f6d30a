package guide

import (
	"jetmesh/outbox"
	"testing"
)

func TestTenantOfARequestReachesTheHandlersTransaction(t *testing.T) {
	s := newShop(t)
	_, err := s.Pool.Exec(t.Context(), `alter table members add tenant text default current_setting('app.tenant', true)`)
	s.check(err)
	box := WithRowSecurity(outbox.New(s.Pool))
	s.Use(ReportErrors)
	s.Handle(Loyalty(box))
	s.check(PlaceOrderFor(t.Context(), box, "acme", order))
	s.Settle()
	s.want(`select tenant from members`, "acme")
}

func TestEventWithoutATenantIsNotHandled(t *testing.T) {
	s := newShop(t)
	s.Handle(Loyalty(WithRowSecurity(outbox.New(s.Pool))))
	s.check(PlaceOrder(t.Context(), s.box, order))
	s.Settle()
	s.want(`select count(*) from members`, "0")
	s.RequireExhausted(s.value(`select id from mesh.outbox`), "no tenant")
}
