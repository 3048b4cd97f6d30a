package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// fairness makes the owners serve tenants in turn, and floods them. Floods use the aggregates of other lines, whose
// events have no tenant. So the rules of basics see aggregates that change their tenant, and find what is lost or
// out of order.
var fairness = feature{
	name: "fairness",
	settings: map[string]string{
		"fair":       "no tenant tenant tenant tenant team", // no event has the header team
		"fair-bound": "500000 500000 500000 20",
	},
	ops: []op{
		{"flood {new} to={recipient} tenants={1|1|3} aggs={1|3|40} in={outbox} quiet-in={outbox} relay={|||killed|restarted}", 2, flood},
		{"hang {new} to={recipient} and={recipient} tenants={1|1|3} in={outbox} quiet-in={outbox}", 1, hangTenants},
		{"refair fair={no|tenant|tenant|team}", 1, refair},
	},
}

const (
	floodSize = 40
	maxFloods = 3 // of a history; the rules take quadratic time

	downScript  = "down"
	heavyScript = "heavy"
	heavyTime   = 300 * time.Millisecond

	// fairDelay is how long an idle relay may take to notice a new FairBy.
	fairDelay = 65 * time.Second
	// paceMemory is how long a process goes on fetching at the pace of quick events.
	paceMemory = 1500 * time.Millisecond
)

type fairState struct {
	floods   int
	deployed time.Time
	down     atomic.Bool // the calls of downScript hang
}

// fairBy returns the FairBy that applies to an owner.
func (s settings) fairBy() string {
	return cmp.Or(s.defaults().Tenant, strings.TrimPrefix(s["fair"], "no"))
}

// mayBeFair reports whether the owners have a FairBy at any time.
func (w *world) mayBeFair() bool { return w.history.has("fair") || w.mayHaveTenant() }

func (e *event) headers() map[string]string {
	if e.tenant == "" {
		return nil
	}
	return map[string]string{"tenant": e.tenant}
}

func refair(w *world, l line) bool {
	changed := w.deploy("fair", l.arg("fair"))
	if changed {
		stateOf[fairState](w).deployed = time.Now()
	}
	return changed
}

// flood writes many heavy events in one transaction. A quiet tenant then writes one event for an aggregate of its own,
// and one for the flood's last aggregate, which must keep its place.
func flood(w *world, l line) bool {
	state := stateOf[fairState](w)
	if state.floods == maxFloods {
		return false
	}
	state.floods++
	time.Sleep(max(time.Until(state.deployed.Add(fairDelay)), paceMemory))

	began, db := time.Now(), w.database(l.arg("in"))
	consumer := recipientOfFlood(l)
	write := func(suffix string, args ...string) {
		w.write(append(line{"write", l.target() + suffix}, args...), consumer)
	}
	var aggregate string
	for n := range floodSize {
		aggregate = fmt.Sprint("agg=", 1+n%number(cmp.Or(l.arg("aggs"), "40")))
		tenant := fmt.Sprint("tenant=busy", n%number(cmp.Or(l.arg("tenants"), "1")))
		write(fmt.Sprint("f", n), aggregate, tenant, "script="+heavyScript, "in="+db.name, "tx=flood")
	}
	w.endTx(db.name+" flood", true)
	time.Sleep(time.Second)

	if how := l.arg("relay"); how != "" {
		relay := w.process("relay-" + db.name + "1")
		if how == "killed" && w.kill(relay) || how == "restarted" && w.stop(relay) {
			w.start(relay)
		}
	}
	write("", "agg=quiet/"+l.target(), "tenant=quiet", "in="+l.arg("quiet-in"))
	write("l", aggregate, "tenant=late", "in="+db.name)
	time.Sleep(10 * time.Second)
	if w.promisesTurns(began) {
		checkTurn(w, w.observe(), w.event(l.target()))
	}
	return w.settings.fairBy() != ""
}

// hangTenants lets the calls of some tenants hang, for one or two recipients, which may share a pool. Once those count as
// failing, a quiet tenant writes an event to each. With two slots, a process needs up to two Timeouts for each tenant and
// recipient to find that out.
func hangTenants(w *world, l line) bool {
	state := stateOf[fairState](w)
	if state.floods == maxFloods {
		return false
	}
	state.floods++
	time.Sleep(max(time.Until(state.deployed.Add(fairDelay)), paceMemory))

	began, db := time.Now(), w.database(l.arg("in"))
	recipients := map[string]string{l.target(): recipientOfFlood(l)} // by the quiet event's mark
	if and := strings.TrimPrefix(l.arg("and"), "all"); l.arg("and") != "" && and != recipientOfFlood(l) {
		recipients[l.target()+"x"] = and
	}
	marks := slices.Sorted(maps.Keys(recipients))
	write := func(suffix, aggregate string, args ...string) {
		for _, mark := range marks {
			w.write(append(line{"write", mark + suffix, "agg=" + fmt.Sprintf(aggregate, mark)}, args...), recipients[mark])
		}
	}
	state.down.Store(true)
	defer state.down.Store(false)
	tenants := number(cmp.Or(l.arg("tenants"), "1"))
	write("q", "quiet/q%s", "tenant=quiet", "in="+db.name) // a lone tenant may have all slots
	for n := range floodSize / 2 / len(marks) {
		write(fmt.Sprint("f", n), "down/%s-"+fmt.Sprint(n), fmt.Sprint("tenant=down", n%tenants), "script="+downScript, "in="+db.name, "tx=flood")
	}
	w.endTx(db.name+" flood", true)
	time.Sleep(time.Duration(2*tenants*len(marks))*w.settings.timeout() + time.Second)
	write("", "quiet/%s", "tenant=quiet", "in="+l.arg("quiet-in"))
	time.Sleep(promptly)
	if w.promisesTurns(began) && w.settings["handlers"] == "1" {
		for _, mark := range marks {
			checkSlotIsKept(w, w.observe(), w.event(mark), marks, began)
		}
	}
	return w.settings.fairBy() != ""
}

// checkSlotIsKept: failing tenants leave a slot, and a shared connection, to the others. Batches mix tenants, and a Limit of one leaves none.
func checkSlotIsKept(w *world, f *facts, quiet *event, marks []string, since time.Time) {
	if w.settings["batch"] != "0" || w.settings["limit"] == "one" {
		return
	}
	for _, r := range w.readers {
		if r.hasQueue() || w.duty(f, r, quiet) != shall || !w.checks("unfair", w.isRepairing(r.name, quiet.written), r.name, quiet.Mark) {
			continue
		}
		if r.once && w.settings.concurrency(r) == 1 { // the handlers share a single connection, which leaves none either
			continue
		}
		// The slot may have gone to another line's event.
		kept := slices.ContainsFunc(f.runs, func(run run) bool {
			isLate := run.ended.IsZero() || run.ended.After(quiet.committed)
			return run.reader == r.name && isLate && !slices.ContainsFunc(marks, func(mark string) bool { return strings.HasPrefix(run.Mark, mark+"f") })
		})
		heldUp := slices.ContainsFunc(r.heldUp, func(s *span) bool { return s.overlaps(since.Add(-patience), time.Now()) })
		if !kept && !heldUp {
			w.fail("unfair", r.name, "%s of a quiet tenant waits behind the hanging calls of others", quiet.Mark)
		}
	}
}

func recipientOfFlood(l line) string { return strings.TrimPrefix(cmp.Or(l.arg("to"), "orders"), "all") }

// promisesTurns reports whether FairBy has been in force, and within its bounds, since a time.
func (w *world) promisesTurns(since time.Time) bool {
	withinBounds := number(w.settings["fair-bound"]) > maxFloods*floodSize && w.settings["lag"] == "100000"
	return w.settings.fairBy() == "tenant" && withinBounds && !w.delayed(since, time.Now(), "handler", "relay-alpha", "relay-"+w.databases[len(w.databases)-1].name) &&
		!w.shaken(since, time.Now(), "stream") && w.runsOneVersion()
}

// checkTurn: a quiet tenant's event waits only for the events that were on their way, and not for the rest of a flood.
func checkTurn(w *world, f *facts, quiet *event) {
	for _, r := range w.readers {
		if r.hasQueue() || w.duty(f, r, quiet) != shall || !w.checks("unfair", w.isRepairing(r.name, quiet.written), r.name, quiet.Mark) {
			continue
		}
		ahead := map[string]bool{}
		for _, run := range filter(f.runs, func(run run) bool { return run.reader == r.name }) {
			if run.Mark == quiet.Mark {
				break
			}
			if strings.HasPrefix(run.Mark, quiet.Mark+"f") && run.began.After(quiet.committed) {
				ahead[run.Mark] = true
			}
		}
		// Each process holds the batches that run, and one more for each event type.
		allowed := 12 + number(w.settings["handlers"])*2*w.settings.concurrency(r)*(1+number(w.settings["batch"]))
		if len(ahead) > allowed {
			w.fail("unfair", r.name, "%s of a quiet tenant has waited for %d events of a flood", quiet.Mark, len(ahead))
		}
	}
}
