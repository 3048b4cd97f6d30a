//go:build unix

package drill

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// A Kind of fault.
type Kind string

const (
	Kill    Kind = "kill"    // SIGKILL; the process starts again after For
	Stop    Kind = "stop"    // SIGSTOP for For, then SIGCONT
	Restart Kind = "restart" // SIGTERM; the process starts again when it has ended
	Cut     Kind = "cut"     // connections end and new ones are refused for For
	Hang    Kind = "hang"    // traffic is dropped for For, then the connections close
	Slow    Kind = "slow"    // traffic is delayed by Size, with jitter, for For
	Full    Kind = "full"    // ballast fills the events stream to the brim for For
	Wipe    Kind = "wipe"    // NATS ends, its store is removed, it starts again after For
	Hold    Kind = "hold"    // a transaction that wrote events stays open for For
	Clock   Kind = "clock"   // the wall clock is off by Size for For

	// Truncate empties the outbox once everything is settled, and its numbers begin anew. Writers go on for at least For.
	Truncate Kind = "truncate"
	// Failover kills Postgres. A standby takes its place that lacks what handlers did in For.
	Failover Kind = "failover"
	// Replace ends one server of a cluster and removes its store. It comes back empty after For, and catches up.
	Replace Kind = "replace"
	// Settings runs Postgres or a NATS server with other settings for For.
	Settings Kind = "settings"
	// Pause pauses a subscription for For.
	Pause Kind = "pause"
)

// A Fault of a plan.
type Fault struct {
	At       time.Duration // since the plan began
	Kind     Kind
	Target   string        // a process, "<process>/nats" or "<process>/postgres" for its connections, "nats", "nats-1", "postgres", a subscription
	For      time.Duration // how long it lasts
	Size     time.Duration // of a clock's step, of a delay
	Hard     bool          // a wiped or replaced server is killed first; a held transaction rolls back; a truncate meets relays that are killed, and down for For
	Past     bool          // after a truncate the numbers pass at once those of before, as by a large import that rolls back
	Settings string        // that the server runs with
}

func (f Fault) String() string {
	s := fmt.Sprintf("%8.3fs %-9s%-20s for %s", f.At.Seconds(), f.Kind, f.Target, f.For)
	if f.Size != 0 {
		s += fmt.Sprintf(" by %s", f.Size)
	}
	switch {
	case f.Kind == Hold && f.Hard:
		s += ", then roll back"
	case f.Kind == Hold:
		s += ", then commit"
	case f.Kind == Truncate && f.Hard:
		s += ", without relays"
	case f.Hard:
		s += ", after a kill"
	}
	if f.Settings != "" {
		s += ": " + f.Settings
	}
	if f.Past {
		s += ", numbers pass the old ones"
	}
	return s
}

// deck holds the kinds in the proportion in which they are drawn: about one whole deck every two minutes.
var deck = []Kind{
	Kill, Kill, Kill, Kill, Kill, Stop, Stop, Stop, Stop, Restart, Restart, Restart, Cut, Cut, Cut,
	Hang, Hang, Slow, Slow, Hold, Hold, Hold, Clock, Clock, Clock, Full, Truncate, Truncate, Failover, Wipe,
	Settings, Settings, Settings, Settings, Pause, Pause, Pause, Pause,
}

// deckOf is the deck for a number of NATS servers. A cluster loses one store at a time.
func deckOf(cluster int) []Kind {
	if cluster == 1 {
		return slices.Clone(deck)
	}
	return append(slices.DeleteFunc(slices.Clone(deck), func(k Kind) bool { return k == Wipe }), Replace, Replace, Replace)
}

// Kinds are all kinds of faults for a number of NATS servers.
func Kinds(cluster int) []Kind { return slices.Compact(deckOf(cluster)) }

// The processes of the drill.
var (
	writers  = []string{"writer-1", "writer-2", "writer-3"}
	relays   = []string{"relay-1", "relay-2", "relay-3"}
	admins   = []string{"admin-1", "admin-2"}
	handlers = []string{"handler-1", "handler-2", "handler-3"}
	senders  = []string{"webhook-1", "webhook-2"}

	// The reference application, with a database and relays of its own.
	customers = []string{"customers"}
	platforms = []string{"platform-1", "platform-2"}
)

// databaseOf names the database of a process.
func databaseOf(process string) string {
	switch {
	case process == "writer-3" || process == "relay-3" || process == "admin-2":
		return secondDB
	case slices.Contains(customers, process) || slices.Contains(platforms, process):
		return platformDB
	}
	return eventsDB
}

const (
	natsServer     = "nats"
	postgresServer = "postgres"
)

// natsServers are the names of a number of them.
func natsServers(cluster int) []string {
	if cluster == 1 {
		return []string{natsServer}
	}
	var names []string
	for i := range cluster {
		names = append(names, fmt.Sprintf("%s-%d", natsServer, i+1))
	}
	return names
}

// slot names the unit that has one fault at a time: a target, or all servers of a cluster, which stands still without two of them.
func slot(target string) string {
	if strings.HasPrefix(target, natsServer) {
		return natsServer
	}
	return target
}

func (k Kind) targets(cluster int) []string {
	processes := slices.Concat(writers, relays, admins, handlers, senders, customers, platforms)
	switch k {
	case Kill, Restart:
		return append(append(processes, natsServers(cluster)...), postgresServer)
	case Stop:
		return append(processes, natsServers(cluster)...)
	case Settings:
		return append(natsServers(cluster), slices.Repeat([]string{postgresServer}, cluster)...)
	case Replace:
		return natsServers(cluster)
	case Truncate, Failover:
		return []string{postgresServer}
	case Cut, Hang, Slow:
		var links []string
		for _, p := range processes {
			if !slices.Contains(writers, p) {
				links = append(links, p+"/"+natsServer)
			}
			links = append(links, p+"/"+postgresServer)
		}
		return links
	case Full, Wipe:
		return []string{natsServer}
	case Hold:
		return writers
	case Pause:
		return []string{workload.Plain, workload.Once, workload.Ordered, workload.Limited}
	default:
		return processes
	}
}

// Plan is the list of faults for a seed and a number of NATS servers, in the order of their times, the last of which ends at the
// duration. Plans of one seed begin alike whatever their duration. kinds are those to draw from; without
// them, all.
func Plan(seed uint64, duration time.Duration, cluster int, kinds ...Kind) []Fault {
	r := rand.New(rand.NewPCG(seed, 0x64_72_69_6c_6c))
	var plan []Fault
	busy := map[string]time.Duration{} // until when a slot has its fault
	changes := map[string]uint64{}     // of settings, by server
	at := 2 * time.Second
	for {
		cards := deckOf(cluster)
		if len(kinds) > 0 {
			cards = slices.DeleteFunc(cards, func(k Kind) bool { return !slices.Contains(kinds, k) })
		}
		r.Shuffle(len(cards), func(i, j int) { cards[i], cards[j] = cards[j], cards[i] })
		for _, kind := range cards {
			f := draw(r, kind)
			f.At = at
			targets := slices.DeleteFunc(slices.Clone(kind.targets(cluster)), func(t string) bool { return busy[slot(t)] > at })
			pick := r.Uint64()
			at += time.Duration(1800+r.IntN(4000)) * time.Millisecond
			if f.At > duration-time.Second {
				return plan
			}
			if len(targets) == 0 {
				continue
			}
			f.Target = targets[pick%uint64(len(targets))]
			if server := slot(f.Target); kind == Settings { // in turn, so that a short drill sees them all
				list := changedSettings[server]
				f.Settings = list[(seed+changes[server])%uint64(len(list))]
				changes[server]++
			}
			busy[slot(f.Target)] = f.At + f.For + time.Second
			f.For = min(f.For, duration-f.At)
			plan = append(plan, f)
		}
	}
}

// draw is a fault of a kind, without time and target.
func draw(r *rand.Rand, kind Kind) Fault {
	f := Fault{Kind: kind, Hard: r.IntN(2) == 0}
	// Mostly short; at times beyond the relay's lease and the handlers' AckWait, seldom beyond the
	// window in which the stream knows a message again.
	length := func(short, middle, long time.Duration) time.Duration {
		most, least := short, short/20
		switch n := r.IntN(10); {
		case n == 9:
			most, least = long, middle
		case n >= 6:
			most, least = middle, short
		}
		return (least + time.Duration(r.Int64N(int64(most-least)))).Round(time.Millisecond)
	}
	switch kind {
	case Truncate:
		f.For = length(time.Second, 4*time.Second, 10*time.Second)
		f.Past = r.IntN(2) == 0
	case Kill, Wipe, Replace, Failover:
		f.For = length(time.Second, 4*time.Second, 10*time.Second)
	case Stop:
		f.For = length(3*time.Second, 12*time.Second, 30*time.Second)
	case Cut, Hang:
		f.For = length(2*time.Second, 8*time.Second, 25*time.Second)
	case Slow:
		f.For = length(4*time.Second, 12*time.Second, 20*time.Second)
		f.Size = length(200*time.Millisecond, time.Second, 3*time.Second)
	case Settings, Pause:
		f.For = 4*time.Second + length(3*time.Second, 8*time.Second, 20*time.Second)
	case Full:
		f.For = length(3*time.Second, 8*time.Second, 15*time.Second)
	case Hold:
		f.For = length(5*time.Second, 20*time.Second, time.Minute)
		f.Hard = r.IntN(3) == 0
	case Clock:
		f.For = length(6*time.Second, 20*time.Second, time.Minute)
		f.Size = []time.Duration{2 * time.Second, 90 * time.Second, time.Hour}[r.IntN(3)]
		if r.IntN(2) == 0 {
			f.Size = -f.Size
		}
	}
	if !slices.Contains([]Kind{Wipe, Replace, Hold, Truncate}, kind) {
		f.Hard = false
	}
	return f
}

// ParseKinds reads a list such as "kill,wipe" of faults for a number of NATS servers.
func ParseKinds(list string, cluster int) ([]Kind, error) {
	var kinds []Kind
	for name := range strings.SplitSeq(list, ",") {
		if name == "" {
			continue
		}
		kind := Kind(name)
		if !slices.Contains(Kinds(cluster), kind) {
			return nil, fmt.Errorf("drill: with %d NATS server(s) there is no fault %q, only %v", cluster, name, Kinds(cluster))
		}
		kinds = append(kinds, kind)
	}
	return kinds, nil
}
