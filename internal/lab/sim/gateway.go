package sim

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

var (
	chargeCard = flow.Request[shipment, flow.None]{Consumer: "payments", Type: "card.charge"}
	refundCard = flow.Undo[shipment]{Consumer: "payments", Type: "card.refund"}

	errNoAnswer = errors.New("the gateway has not answered")
	errDeclined = errors.New("the card is declined")
	errNoCharge = errors.New("the gateway has no such charge")
)

// slowCall is how long after its caller's error a slow charge arrives.
const slowCall = 8 * time.Second

// A gateway is a payment provider with a ledger of its own, which no rollback reaches. It charges once for each key, and
// does not remember the refund of a charge that it has not had. A shipment's Card says how it behaves:
//
//	lost      the answers to the first charge and the first refund are lost
//	mute      it charges, and the request never gets an answer
//	slow      the request never gets an answer, and its charges arrive late
//	declined  it refuses
type gateway struct {
	mu      sync.Mutex
	charges map[string]*cardCharge // by key
}

type cardCharge struct {
	mark     string
	cents    int
	arrives  time.Time
	refunded bool
}

// charge books a payment that arrives after a delay, and reports whether its key is new.
func (g *gateway) charge(key string, s shipment, delay time.Duration) (first bool, err error) {
	if s.Card == "declined" {
		return false, errDeclined
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	arrives := time.Now().Add(delay)
	if c := g.charges[key]; c != nil {
		if arrives.Before(c.arrives) {
			c.arrives = arrives
		}
		return false, nil
	}
	if g.charges == nil {
		g.charges = map[string]*cardCharge{}
	}
	g.charges[key] = &cardCharge{mark: s.Mark, cents: s.Cents, arrives: arrives}
	return true, nil
}

func (g *gateway) refund(key string, s shipment) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.charges[key]
	if c == nil || c.arrives.After(time.Now()) {
		return errNoCharge
	}
	first := !c.refunded
	c.refunded = true
	if first && s.Card == "lost" {
		return errNoAnswer
	}
	return nil
}

// balance includes the charges that are still on their way.
func (g *gateway) balance(mark string) (cents int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.charges {
		if c.mark == mark && !c.refunded {
			cents += c.cents
		}
	}
	return cents
}

// cardSubscriptions returns the participant of the guide's "Call an outside system".
func cardSubscriptions(w *world, box outbox.Client[pgx.Tx]) []mesh.Subscription {
	g := stateOf[gateway](w)
	charge := flow.Handle(box, chargeCard, func(_ context.Context, _ pgx.Tx, d mesh.Delivery[shipment]) (flow.None, error) {
		card := d.Data.Card
		first, err := g.charge(must(flow.CallerOf(d)).Key, d.Data, map[string]time.Duration{"slow": slowCall}[card])
		switch {
		case err != nil:
			err = flow.Refused(err.Error())
		case card == "lost" && first, (card == "mute" || card == "slow") && !w.mended.Load():
			err = errNoAnswer
		}
		return flow.None{}, err
	})
	refund := flow.HandleUndoAlways(box, refundCard, func(_ context.Context, _ pgx.Tx, d mesh.Delivery[shipment]) error {
		key := must(flow.CallerOf(d)).Key
		if err := g.refund(key, d.Data); !errors.Is(err, errNoCharge) {
			return err
		}
		if _, err := g.charge(key, d.Data, 0); err != nil {
			return nil
		}
		return g.refund(key, d.Data)
	})
	return []mesh.Subscription{charge, refund}
}
