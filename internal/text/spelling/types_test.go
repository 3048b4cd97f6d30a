package spelling

import "testing"

func TestOnlyALikelySlipResemblesAPublishedType(t *testing.T) {
	for pair, slip := range map[[2]string]bool{
		{"user.blocked", "user.blokced"}:         true,
		{"order.paid", "order.piad"}:             true,
		{"order.paid", "order.payed"}:            true,
		{"order.placed", "orders.placed"}:        true,
		{"order.placed", "Order_Placed"}:         true,
		{"order.cancelled", "order.canceled"}:    true,
		{"job.new", "job.nwe"}:                   true,
		{"order.placed.v2", "order.plaecd.v2"}:   true,
		{"t.a", "t.b"}:                           false,
		{"gate.in", "gate.on"}:                   false,
		{"light.on", "light.off"}:                false,
		{"sms.sent", "mms.sent"}:                 false,
		{"order.placed", "order.packed"}:         false,
		{"order.placed.v2", "order.placed.v3"}:   false,
		{"order.placed2", "order.placed"}:        false,
		{"user.blocked", "user.unblocked"}:       false,
		{"ticket.reopened", "ticket.opened"}:     false,
		{"order.placed.eu", "order.placed.us"}:   false,
		{"invoice.created", "shipment.returned"}: false,
	} {
		if got := ClosestType(pair[1], map[string]bool{pair[0]: true}) != ""; got != slip {
			t.Errorf("%s resembles %s: got %t, want %t", pair[1], pair[0], got, slip)
		}
	}
}
