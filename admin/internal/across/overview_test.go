package across

import (
	"testing"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/overview"
	"jetmesh/admin/internal/peers"
)

func TestLossOfAnOutboxStaysInTheOverviewOfAllOutboxes(t *testing.T) {
	t.Parallel()
	answerOf := func(name string, causes ...client.Cause) part[client.Overview] {
		return part[client.Overview]{peers.Answer{Outbox: client.OutboxInfo{Name: name, Source: name + "-source"}}, &client.Overview{Causes: causes}}
	}
	loss := client.Cause{Kind: "subscription", Code: client.EventsWaiting, ErrorCode: overview.OutboxRestored, Source: "shop-source"}
	failing := client.Cause{Kind: "subscription", Code: client.EventsFailing, Source: "shop-source"} // the shop reports it itself
	all := parts[client.Overview]{answerOf("billing", loss, failing), answerOf("shop", loss)}
	if got := meshCauses(all, all[0]); len(got) != 1 || got[0].ErrorCode != overview.OutboxRestored || got[0].Outbox != "shop" {
		t.Errorf("got %+v, want the shop's loss", got)
	}
}
