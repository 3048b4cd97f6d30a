package relay

import (
	"testing"
	"time"

	"jetmesh/internal/engine/meshtype"
)

func ownerOf(name string, lag uint64, consumers ...string) meshtype.Durable {
	return meshtype.Durable{Name: "own_" + name, Subscription: name, Kind: meshtype.KindOwner, Consumers: consumers, Pending: lag}
}

// An owner whose durable does not respond keeps its consumers, unless another owner now has them. A deleted owner is
// dropped.
func TestOwnersOfUnansweredDurablesAreKept(t *testing.T) {
	routes := routes{maxLag: 10, claimTimeout: time.Minute}
	routes.applyListing([]meshtype.Durable{ownerOf("orders", 0, "orders"), ownerOf("audit", 0, "stock", "mail"), ownerOf("gone", 0, "gone")}, 0, nil)
	routes.takeConsumersToRead()
	routes.applyListing(routes.withUnanswered([]meshtype.Durable{ownerOf("mail", 0, "mail")}, []string{"own_audit", "own_new"}), 0, nil)
	for consumer, want := range map[string]string{"stock": "audit", "mail": "mail", "orders": "", "gone": ""} {
		if got := routes.subscription(consumer); got != want {
			t.Errorf("%s is owned by %q, want %q", consumer, got, want)
		}
	}
	if a := routes.takeConsumersToRead(); len(a) != 0 {
		t.Errorf("%v appeared", a)
	}
}

// Publishing to a lagging owner stops at the lag limit, and resumes when the lag is below half the limit.
func TestOwnerThatLagsOpensAtHalfTheBound(t *testing.T) {
	routes := routes{maxLag: 10, claimTimeout: time.Minute}
	for _, step := range []struct {
		lag      uint64
		admitted int
		appeared int
	}{{0, 10, 1}, {8, 0, 0}, {5, 0, 0}, {4, 6, 1}, {3, 7, 1}, {10, 0, 0}, {9, 0, 0}} {
		routes.applyListing([]meshtype.Durable{ownerOf("orders", step.lag, "orders")}, 0, nil)
		a := routes.takeConsumersToRead()
		n := 0
		for routes.admit("orders", 1) {
			n++
		}
		if n != step.admitted || len(a) != step.appeared || routes.accepts("orders") {
			t.Errorf("lag %d: admitted %d, want %d; appeared %v", step.lag, n, step.admitted, a)
		}
	}
}

// agedAckFloor reports an ack floor only after a claim timeout. A recreated durable starts a new history.
func TestFloorsAreKnownAClaimTimeoutLater(t *testing.T) {
	routes := routes{maxLag: 10}
	at := func(floor uint64, created int64) meshtype.Durable {
		d := ownerOf("orders", 0, "orders")
		d.AckFloor = floor
		d.Created = time.Unix(created, 0)
		return d
	}
	routes.claimTimeout = time.Hour
	routes.applyListing([]meshtype.Durable{at(5, 1)}, 0, nil)
	if n := routes.agedAckFloor("orders"); n != 0 {
		t.Errorf("answered %d at once", n)
	}
	routes.claimTimeout = 0
	routes.applyListing([]meshtype.Durable{at(7, 1)}, 0, nil)
	if n := routes.agedAckFloor("orders"); n != 5 && n != 7 {
		t.Errorf("answered %d", n)
	}
	routes.applyListing([]meshtype.Durable{at(3, 2)}, 0, nil)
	if n := routes.agedAckFloor("orders"); n != 3 {
		t.Errorf("answered %d by another durable", n)
	}
}
