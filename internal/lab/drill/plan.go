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

// Kind is a type of fault.
type Kind string

const (
	Kill    Kind = "kill"    // SIGKILL, then a restart after Fault.For
	Stop    Kind = "stop"    // SIGSTOP, then SIGCONT after Fault.For
	Restart Kind = "restart" // SIGTERM, then a restart as soon as the process has exited
	Cut     Kind = "cut"     // connections are closed, and refused until the fault ends
	Hang    Kind = "hang"    // traffic is dropped until the fault ends, then the connections close
	Slow    Kind = "slow"    // traffic is delayed by Fault.Size, with jitter
	Full    Kind = "full"    // ballast keeps the events stream full
	Wipe    Kind = "wipe"    // NATS stops, loses its store, and restarts after Fault.For
	Hold    Kind = "hold"    // a transaction that wrote events stays open
	Clock   Kind = "clock"   // a process's wall clock is off by Fault.Size

	// PowerCut kills NATS, sets each of its streams and buckets back by up to Fault.Size, and restarts it after Fault.For.
	PowerCut Kind = "powercut"
	// Truncate empties the outbox once all events are settled, and restarts its sequence. Writers then continue for at
	// least Fault.For before the next fault of Postgres.
	Truncate Kind = "truncate"
	// Failover kills Postgres, and promotes a standby that lacks the handlers' work of the last Fault.For.
	Failover Kind = "failover"
	// Rewind sets the database of a small shop, or of its subscribers, back by at least Fault.For while their services run.
	// It promotes a lagging standby, or with Fault.Hard restores a base backup.
	Rewind Kind = "rewind"
	// Replace stops one server of a cluster and removes its store. After Fault.For, the server restarts and catches up.
	Replace Kind = "replace"
	// Settings runs Postgres or a NATS server with the settings in Fault.Settings.
	Settings Kind = "settings"
	// Pause pauses a subscription.
	Pause Kind = "pause"
	// Isolate cuts a handler's process off from Postgres, while the others go on.
	Isolate Kind = "isolate"
	// Vanish takes a machine away while it runs a transactional handler. No close reaches the servers.
	Vanish Kind = "vanish"
)

// A Fault is one entry of a plan.
type Fault struct {
	At         time.Duration // since the plan began
	Kind       Kind
	Target     string        // a process, "<process>/nats" or "<process>/postgres" for its connections, "nats", "nats-1", "postgres", a subscription
	For        time.Duration // how long it lasts
	Size       time.Duration // clock offset for Clock, delay for Slow, lost time for PowerCut
	Hard       bool          // Wipe, Replace: SIGKILL the server. Hold: roll back. Truncate: kill the relays. Isolate: like Hang
	AdvanceSeq bool          // Truncate: then advance the sequence past its old value, like a rolled-back import
	Settings   string        // server settings for a Settings fault
}

func (f Fault) String() string {
	s := fmt.Sprintf("%8.3fs %-9s%-20s for %s", f.At.Seconds(), f.Kind, f.Target, f.For)
	if f.Size != 0 {
		s += fmt.Sprintf(" by %s", f.Size)
	}
	switch {
	case f.Kind == Rewind && f.Hard:
		s += ", from a backup"
	case f.Kind == Hold && f.Hard:
		s += ", then roll back"
	case f.Kind == Hold:
		s += ", then commit"
	case f.Kind == Truncate && f.Hard:
		s += ", without relays"
	case f.Kind == Isolate && f.Hard:
		s += ", silently"
	case f.Hard:
		s += ", after a kill"
	}
	if f.Settings != "" {
		s += ": " + f.Settings
	}
	if f.AdvanceSeq {
		s += ", numbers pass the old ones"
	}
	return s
}

// deck lists each kind as often as it is drawn, relative to the others. A plan uses about one deck in two minutes.
var deck = []Kind{
	Kill, Kill, Kill, Kill, Kill, Stop, Stop, Stop, Stop, Restart, Restart, Restart, Cut, Cut, Cut, Rewind,
	Hang, Hang, Slow, Slow, Hold, Hold, Hold, Clock, Clock, Clock, Full, Truncate, Truncate, Failover, Wipe,
	Settings, Settings, Settings, Settings, Pause, Pause, Pause, Pause, Isolate, Vanish, PowerCut,
}

// deckOf returns the deck for a number of NATS servers. A cluster gets Replace in place of Wipe and PowerCut.
func deckOf(cluster int) []Kind {
	if cluster == 1 {
		return slices.Clone(deck)
	}
	return append(slices.DeleteFunc(slices.Clone(deck), func(k Kind) bool { return k == Wipe || k == PowerCut }), Replace, Replace, Replace)
}

// Kinds returns all kinds of faults that apply to the given number of NATS servers.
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

// handlerWithOwnLimits runs beside the other handlers, as during a deploy that removes its settings.
const handlerWithOwnLimits = "handler-3"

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

// natsServers returns the server names for a cluster of the given size.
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

// faultDomain returns the unit that may have only one fault at a time. All NATS servers share one, because a cluster
// that loses two servers has no quorum.
func faultDomain(target string) string {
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
	case Rewind:
		return []string{shopDB, ledgerDB}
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
	case Full, Wipe, PowerCut:
		return []string{natsServer}
	case Hold:
		return writers
	case Isolate:
		return handlers
	case Vanish:
		return slices.DeleteFunc(slices.Clone(handlers), func(p string) bool { return p == handlerWithOwnLimits })
	case Pause:
		return []string{workload.Plain, workload.Once, workload.Ordered, workload.Limited}
	default:
		return processes
	}
}

// Plan returns the faults for a seed and a number of NATS servers, sorted by start time. No fault is planned to last
// beyond duration. Plans with the same seed start with the same faults, whatever their duration. If kinds is empty,
// Plan draws from all kinds.
func Plan(seed uint64, duration time.Duration, cluster int, kinds ...Kind) []Fault {
	r := rand.New(rand.NewPCG(seed, 0x64_72_69_6c_6c))
	var plan []Fault
	busy := map[string]time.Duration{} // when each fault domain is free again
	changes := map[string]uint64{}     // number of Settings faults so far, by server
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
			targets := slices.DeleteFunc(slices.Clone(kind.targets(cluster)), func(t string) bool { return busy[faultDomain(t)] > at })
			pick := r.Uint64()
			at += time.Duration(1800+r.IntN(4000)) * time.Millisecond
			if f.At > duration-time.Second {
				return plan
			}
			if len(targets) == 0 {
				continue
			}
			f.Target = targets[pick%uint64(len(targets))]
			if server := faultDomain(f.Target); kind == Settings { // rotate, so that a short drill uses all settings
				list := changedSettings[server]
				f.Settings = list[(seed+changes[server])%uint64(len(list))]
				changes[server]++
			}
			busy[faultDomain(f.Target)] = f.At + f.For + time.Second
			if kind == PowerCut { // the time that it loses must pass first
				busy[natsServer] += f.Size
			}
			f.For = min(f.For, duration-f.At)
			plan = append(plan, f)
		}
	}
}

// draw returns a random fault of the given kind. The caller sets At and Target.
func draw(r *rand.Rand, kind Kind) Fault {
	f := Fault{Kind: kind, Hard: r.IntN(2) == 0}
	// Most faults are short. Some outlast the relay's lease and the handlers' AckWait, and a few outlast the stream's
	// duplicate window.
	length := func(short, middle, long time.Duration) time.Duration {
		most, least := short, short/20
		switch n := r.IntN(10); {
		case n == 9:
			most = long
			least = middle
		case n >= 6:
			most = middle
			least = short
		}
		return (least + time.Duration(r.Int64N(int64(most-least)))).Round(time.Millisecond)
	}
	switch kind {
	case Rewind:
		f.For = length(time.Second, 4*time.Second, 10*time.Second)
		return f
	case Truncate:
		f.For = length(time.Second, 4*time.Second, 10*time.Second)
		f.AdvanceSeq = r.IntN(2) == 0
	case Kill, Wipe, Replace, Failover:
		f.For = length(time.Second, 4*time.Second, 10*time.Second)
	case PowerCut:
		f.For = length(time.Second, 4*time.Second, 10*time.Second)
		f.Size = 2*time.Second + length(4*time.Second, 8*time.Second, 15*time.Second)
	case Stop:
		f.For = length(3*time.Second, 12*time.Second, 30*time.Second)
	case Cut, Hang:
		f.For = length(2*time.Second, 8*time.Second, 25*time.Second)
	case Slow:
		f.For = length(4*time.Second, 12*time.Second, 20*time.Second)
		f.Size = length(200*time.Millisecond, time.Second, 3*time.Second)
	case Settings, Pause:
		f.For = 4*time.Second + length(3*time.Second, 8*time.Second, 20*time.Second)
	case Isolate:
		f.For = 40 * time.Second // longer than an outage takes to be reported
	case Vanish:
		f.For = 45 * time.Second // an estimate: it lasts until Postgres has freed the notes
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
	if !slices.Contains([]Kind{Wipe, Replace, Hold, Truncate, Isolate}, kind) {
		f.Hard = false
	}
	return f
}

// ParseKinds parses a list such as "kill,wipe". Each kind must apply to the given number of NATS servers.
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
