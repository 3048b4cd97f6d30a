package guide

import "testing"

func TestTenantOfARequestReachesTheHandlersTransaction(t *testing.T) {
	s := newShop(t)
	_, err := s.Pool.Exec(t.Context(), `alter table members add tenant text default current_setting('app.tenant', true)`)
	s.check(err)
	box := WithRowSecurity(TenantClient(s.Pool))
	s.Use(ReportErrors)
	s.Handle(Loyalty(box))
	s.check(PlaceOrderFor(t.Context(), box, "acme", order))
	s.Settle()
	s.want(`select tenant from members`, "acme")
}
