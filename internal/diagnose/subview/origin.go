package subview

import (
	"fmt"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

const (
	// MaxSampledFailures bounds the attempts that tell an origin.
	MaxSampledFailures = 100
	minSampledFailures = 10
)

// A Failure is one failed attempt.
type Failure struct {
	Instance string
	At       time.Time
}

// A FailureSample has recent attempts that failed with the same error.
type FailureSample struct {
	Subscription, Consumer, EventType string
	Failures                          []Failure
}

// Origin names the process or build that had all the failures, if another process took such events meanwhile.
func (s FailureSample) Origin(processes []roster.Process, now time.Time) client.FailureOrigin {
	failures := slices.SortedFunc(slices.Values(s.Failures), func(a, b Failure) int { return b.At.Compare(a.At) })
	failures = failures[:min(len(failures), MaxSampledFailures)]
	if len(failures) < minSampledFailures {
		return client.FailureOrigin{}
	}
	buildOf := map[string]string{} // of the processes that failed; "" once they have stopped
	for _, f := range failures {
		buildOf[f.Instance] = ""
	}
	var otherBuilds []string
	for i := range processes {
		p := &processes[i]
		if _, failed := buildOf[p.Instance]; failed {
			buildOf[p.Instance] = p.Build
		} else if s.isTakenBy(p) && now.Sub(p.SeenAt) <= roster.GoneAfter && p.StartedAt.Before(failures[minSampledFailures-1].At) {
			otherBuilds = append(otherBuilds, p.Build)
		}
	}
	instance := failures[0].Instance
	origin := client.FailureOrigin{Attempts: len(failures)}
	build := buildOf[instance]
	oneBuild := !slices.ContainsFunc(failures, func(f Failure) bool { return buildOf[f.Instance] != build })
	if oneBuild && build != "" && !slices.Contains(otherBuilds, build) {
		origin.Build = build
	}
	var from string
	switch {
	case len(otherBuilds) == 0:
		return client.FailureOrigin{}
	case len(buildOf) == 1:
		origin.Instance = instance
		from = "process " + instance
		if origin.Build != "" {
			from += fmt.Sprintf(", the only one of build %.8s", build)
		}
	case origin.Build != "":
		from = fmt.Sprintf("the %d processes of build %.8s", len(buildOf), build)
	default:
		return client.FailureOrigin{}
	}
	origin.Text = fmt.Sprintf("The last %d of these failures all came from %s. Other processes had none.", len(failures), from)
	return origin
}

// isTakenBy reports whether a process gets a share of the sample's events.
func (s FailureSample) isTakenBy(p *roster.Process) bool {
	info := p.Subscription(s.Subscription)
	if info == nil || p.Stopping {
		return false
	}
	types := info.Routes[s.Consumer]
	return slices.Contains(types, s.EventType) || slices.Contains(types, mesh.AnyType)
}
