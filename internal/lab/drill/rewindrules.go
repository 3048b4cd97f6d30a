//go:build unix

package drill

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// rewindEvidence is the only input of the rules for a Rewind.
type rewindEvidence struct {
	Fault Fault
	Took  time.Duration

	Orders   []shopOrder           // the journal, by serial
	Kept     []int                 // serials of the orders that the shop has in the end
	Messages map[string]shopEffect // in NATS, by event id

	Unnamed      []string      // the shop, or the subscribers, whose loss doctor did not name before recover
	Plan, Repair recoverResult // of a dry run, and of the one `recover --yes` after it
	Open, End    shopReview    // before and after the drill has run the clashes
}

// A shopReview is the state of a shop whose writer has stopped.
type shopReview struct {
	Unsettled    error
	Effects      []shopEffect  // in the order in which they were written
	Shop, Ledger recoverResult // of a dry run on each database
	Held         []string      // the ids of the events that wait behind a clash
}

// RewindCounts shows what one Rewind proves.
type RewindCounts struct {
	Fault                      Fault
	Took                       time.Duration
	Kept, Lost, Reused         int // orders; Reused are kept, and have the id of a lost one
	Vanished, Clashes, InOrder int // messages, and effects whose order was checked
}

func (c RewindCounts) String() string {
	return fmt.Sprintf("%s: %d orders kept, %d lost, %d ids reused; %d messages vanished, %d clashes, %d effects checked for order; took %s",
		c.Fault.describeRewind(), c.Kept, c.Lost, c.Reused, c.Vanished, c.Clashes, c.InOrder, c.Took.Round(time.Second))
}

func (f Fault) describeRewind() string {
	how := "failover"
	if f.Hard {
		how = "restore"
	}
	return fmt.Sprintf("%s of the %s at %s", how, f.Target, f.At)
}

type rewindOracle struct {
	rewindEvidence
	kept, reused map[int]bool        // by serial
	clashed      map[shopEffect]bool // listed by recover
	counts       RewindCounts
	findings     []Finding
}

// judge checks these rules, and returns the violations:
//
//	rewind-named     Doctor named the loss before recover ran.
//	rewind-once      After one recover, each kept order has one effect at each subscriber, or none and a listed clash.
//	                 After the drill has run the clashes, it has one. No lost order has two, and all events settle.
//	rewind-clash     Only an order with a reused id is a clash. Both databases list it until it has run.
//	rewind-vanished  Recover lists each message of a lost order as vanished, and no other.
//	rewind-order     The ordered subscriber has each customer's orders in commit order. Clashes are exempt, and so is a
//	                 loss of the ledger that recover calls a mere doubt.
//	rewind-complete  Recover is not complete while a clash is open. On the ledger, it is complete in the end.
func (e rewindEvidence) judge() (RewindCounts, []Finding) {
	o := rewindOracle{rewindEvidence: e, kept: map[int]bool{}, reused: map[int]bool{}, clashed: map[shopEffect]bool{}}
	o.sortOrders()
	for _, name := range e.Unnamed {
		o.addFinding("rewind-named", "doctor did not name the loss of %s", name)
	}
	o.checkClashes()
	o.checkOnce()
	o.checkVanished()
	o.checkOrder()
	return o.counts, o.findings
}

func (o *rewindOracle) addFinding(rule, format string, args ...any) {
	o.findings = append(o.findings, Finding{Rule: rule, Text: o.Fault.describeRewind() + ": " + fmt.Sprintf(format, args...)})
}

// sortOrders finds the kept orders, and those of them that have the id of a lost one.
func (o *rewindOracle) sortOrders() {
	for _, serial := range o.Kept {
		o.kept[serial] = true
	}
	lostIDs := map[int64]bool{}
	for _, order := range o.Orders {
		if !o.kept[order.Serial] {
			lostIDs[order.ID] = true
		} else if lostIDs[order.ID] {
			o.reused[order.Serial] = true
		}
	}
	o.counts = RewindCounts{Fault: o.Fault, Took: o.Took, Kept: len(o.Kept), Lost: len(o.Orders) - len(o.Kept), Reused: len(o.reused)}
	if o.Fault.Target == shopDB && len(o.reused) == 0 {
		o.addFinding("fault", "the shop was to issue ids again, and did not")
	}
}

func (o *rewindOracle) checkClashes() {
	open := o.Open.Shop.Clashes
	o.counts.Clashes = len(open)
	for _, c := range open {
		m := o.Messages[c.EventID]
		o.clashed[m] = true
		if !o.reused[m.Serial] {
			o.addFinding("rewind-clash", "event %s (order %d) is a clash at %s, but has no lost order's id", c.EventID, m.Serial, c.Subscription)
		}
		if !slices.Contains(o.Open.Ledger.Clashes, c) {
			o.addFinding("rewind-clash", "recover on the ledger does not list the clash of order %d at %s", m.Serial, c.Subscription)
		}
	}
	if left := max(len(o.End.Shop.Clashes), len(o.End.Ledger.Clashes)); left > 0 {
		o.addFinding("rewind-clash", "%d clashes are still listed after they have run", left)
	}
	// Vanished events keep the shop's repair incomplete anyway, so the ledger's result is the sharper test.
	if len(open) > 0 && (o.Open.Shop.Complete || o.Open.Ledger.Complete) {
		o.addFinding("rewind-complete", "recover is complete although %d clashes are open", len(open))
	}
	if !o.End.Ledger.Complete && !o.isInDoubt() {
		o.addFinding("rewind-complete", "recover on the ledger is not complete in the end: %v", o.End.Ledger.Subscribers)
	}
}

func countEffects(effects []shopEffect) map[shopEffect]int {
	counts := map[shopEffect]int{}
	for _, effect := range effects {
		counts[effect]++
	}
	return counts
}

func (o *rewindOracle) checkOnce() {
	if err := cmp.Or(o.Open.Unsettled, o.End.Unsettled); err != nil {
		o.addFinding("rewind-once", "%v", err)
	}
	before, after := countEffects(o.Open.Effects), countEffects(o.End.Effects)
	held := map[shopEffect]bool{}
	for _, id := range o.Open.Held {
		held[o.Messages[id]] = true
	}
	for _, order := range o.Orders {
		for _, subscriber := range shopSubscribers {
			effect := shopEffect{subscriber, order.Serial}
			wrong := func(format string, args ...any) {
				o.addFinding("rewind-once", "order %d (id %d) at %s %s", order.Serial, order.ID, subscriber, fmt.Sprintf(format, args...))
			}
			switch {
			case after[effect] > 1:
				wrong("had %d effects", after[effect])
			case !o.kept[order.Serial]:
			case o.clashed[effect] && before[effect] > 0:
				wrong("had its effect, and is listed as a clash")
			case !o.clashed[effect] && !held[effect] && before[effect] == 0:
				wrong("had no effect, and is not listed as a clash")
			case after[effect] == 0:
				wrong("had no effect after its clash was run")
			}
		}
	}
}

func (o *rewindOracle) checkVanished() {
	listed := map[string]bool{}
	for _, v := range o.Repair.Vanished.Events {
		listed[v.EventID] = !v.WrittenAgain // no client of the shop repeats an order
		if m, sent := o.Messages[v.EventID]; !sent || o.kept[m.Serial] {
			o.addFinding("rewind-vanished", "event %s (order %d) is listed as vanished, but is no message of a lost order", v.EventID, m.Serial)
		}
	}
	o.counts.Vanished = len(listed)
	for _, id := range slices.Sorted(maps.Keys(o.Messages)) {
		if m := o.Messages[id]; !o.kept[m.Serial] && !listed[id] {
			o.addFinding("rewind-vanished", "lost order %d reached NATS for %s, and is not listed as vanished", m.Serial, m.Subscriber)
		}
	}
}

// isInDoubt reports whether the product had no proof of the ordered subscriber's loss.
func (o *rewindOracle) isInDoubt() bool {
	return slices.Contains(o.Plan.Subscribers, recoverSubscriber{orderedBooks, "in-doubt"})
}

func (o *rewindOracle) checkOrder() {
	if o.isInDoubt() {
		return
	}
	latest := map[string]int{} // by customer
	for _, effect := range o.End.Effects {
		if effect.Subscriber != orderedBooks || o.clashed[effect] {
			continue
		}
		o.counts.InOrder++
		customer := o.Orders[effect.Serial-1].customer()
		if effect.Serial < latest[customer] {
			o.addFinding("rewind-order", "order %d had its effect after order %d of the same customer", effect.Serial, latest[customer])
		}
		latest[customer] = max(latest[customer], effect.Serial)
	}
}
