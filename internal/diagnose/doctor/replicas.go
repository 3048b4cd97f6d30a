package doctor

import (
	"maps"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/topology"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/text/quantity"
)

// maxReplicaLag is the lag, in operations, at which a replica counts as catching up. Under load a healthy replica lags
// by up to a few hundred.
const maxReplicaLag = 10_000

// A serverState combines the reports of all stream leaders about one server.
type serverState struct {
	reachable bool     // the server leads a stream, or is in contact with a leader
	silent    []string // streams whose leader has lost contact with the server
	behind    []string
	lag       uint64 // the server's largest lag in any stream, in operations
}

// replicaFindings returns one finding for each faulty server, however many streams it holds, and one for the streams
// that lack replicas. It returns none outside a cluster.
func replicaFindings(infos []*jetstream.StreamInfo) (findings []Finding) {
	servers := map[string]*serverState{}
	server := func(name string) *serverState {
		if servers[name] == nil {
			servers[name] = new(serverState)
		}
		return servers[name]
	}
	var replicated int
	var stopped []string
	for _, info := range infos {
		if info.Cluster == nil || info.Config.Replicas <= 1 {
			continue
		}
		replicated++
		if !natsconn.HasQuorum(info) {
			stopped = append(stopped, info.Config.Name)
			continue
		}
		server(info.Cluster.Leader).reachable = true
		for _, follower := range info.Cluster.Replicas {
			s := server(follower.Name)
			if natsconn.FollowerLost(info, follower) {
				s.silent = append(s.silent, info.Config.Name)
				continue
			}
			// Active is 0 if a new leader has not heard from the follower yet.
			s.reachable = s.reachable || follower.Active > 0
			if follower.Lag >= maxReplicaLag {
				s.behind = append(s.behind, info.Config.Name)
				s.lag = max(s.lag, follower.Lag)
			}
		}
	}
	if len(stopped) > 0 {
		findings = append(findings, ok("no leader with a majority of the replicas for %s", streamCount(stopped)).
			level(Error, "two of the three servers must run and reach one another").fact("streams", stopped))
	}
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		if f := servers[name].finding(name); f.Level != OK {
			f.Subject = name
			findings = append(findings, f)
		}
	}
	if few := topology.Unreplicated(infos); len(few) > 0 {
		findings = append(findings, unreplicatedFinding(few, topology.OneReplicaChosen(infos)))
	}
	if replicated > 0 && len(findings) == 0 {
		findings = append(findings, ok("%s replicated, and every replica follows its leader", quantity.Phrase(replicated, "stream is", "streams are")))
	}
	for i := range findings {
		findings[i].Check = "streams.replicas"
	}
	return findings
}

func unreplicatedFinding(few []*jetstream.StreamInfo, chosen bool) Finding {
	names := make([]string, len(few))
	for i, info := range few {
		names[i] = info.Config.Name
	}
	if chosen {
		return ok("one replica of %s, as --replicas 1 has asked", streamCount(names)).fact("streams", names)
	}
	return ok("fewer than three replicas of %s, which the loss of one server can stop", streamCount(names)).
		level(Warning, "run `jetmesh setup`, which adds replicas or says why it cannot; to keep one replica, run `jetmesh setup --replicas 1`").fact("streams", names)
}

func (s *serverState) finding(name string) Finding {
	switch {
	case len(s.silent) > 0 && !s.reachable:
		return ok("server %s is down or unreachable: a replica is missing for %s", name, streamCount(s.silent)).
			level(Warning, "bring the server back: the loss of another one stops these streams").stopsWork().fact("streams", s.silent)
	case len(s.silent) > 0:
		return ok("server %s does not answer the leader of %s", name, streamCount(s.silent)).
			level(Warning, "run doctor again; if this persists, read the server's log, and stop no other server").fact("streams", s.silent)
	case len(s.behind) > 0:
		return ok("server %s is up to %s behind on %s", name, quantity.Of(s.lag, "operation"), streamCount(s.behind)).
			level(Warning, "stop no other server until it has caught up; if the lag grows, check its disk and network").fact("streams", s.behind).fact("lag", s.lag)
	}
	return ok("")
}

// streamCount returns "stream NAME" for one stream, and "N streams" for several.
func streamCount(names []string) string {
	if len(names) == 1 {
		return "stream " + names[0]
	}
	return strconv.Itoa(len(names)) + " streams"
}
