package bus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
)

// In a cluster every stream, every durable and JetStream itself has a leader. When its server is
// lost, requests go unanswered or are refused until the others have elected the next one: 5 to 8
// seconds after a crash (measured), at most one after an orderly end.

// clusterTimeout is the time that a cluster gets to form, to elect leaders and to take a lost server back, before a
// failed creation is reported.
const clusterTimeout = 30 * time.Second

// ErrNoLeader means that the cluster has no JetStream leader.
var ErrNoLeader = errors.New("the cluster has no leader: its servers have not found each other yet, or most of them are down")

// ErrStandalone means that a stream cannot have replicas.
var ErrStandalone = errors.New("3 replicas need a cluster of three servers, but the server is standalone: set replicas to 1, or set up a cluster")

// Error codes of a server that cannot answer now, or cannot place a stream.
const (
	codeIncomplete      = 10004
	codeNoPeers         = 10005
	codeNotActive       = 10006
	codeNotAssigned     = 10007
	codeNotAvailable    = 10008 // "JetStream system temporarily unavailable"
	codeNotLeader       = 10009
	codeNoStorage       = 10047 // "insufficient storage resources available"
	codeNotClustered    = 10074 // "replicas > 1 not supported in non-clustered mode"
	codeNoResources     = 10023
	codeStreamOffline   = 10118
	codeConsumerOffline = 10119
	codeNotReady        = 10163 // "expected last sequence per subject temporarily unavailable"
)

// AwaitsStreams reports whether a process should wait after err at its start. Only an operator can bring back the streams
// of a lost store, and a process that exits meanwhile takes its application down.
func (b *Bus) AwaitsStreams(err error) bool {
	topology, ok := errors.AsType[*meshtype.TopologyError](err)
	return ok && topology.Missing
}

// Unreachable reports whether the server is down or electing a leader, as opposed to refusing the request.
func Unreachable(err error) bool {
	if errors.Is(err, ErrNoLeader) {
		return true
	}
	if api := (*jetstream.APIError)(nil); errors.As(err, &api) {
		return !isStorageFull(api) && slices.Contains([]jetstream.ErrorCode{codeIncomplete, codeNoPeers, codeNotActive, codeNotAssigned, codeNotAvailable, codeNotLeader, codeNoResources,
			codeStreamOffline, codeConsumerOffline, codeNotReady}, api.ErrorCode)
	}
	if errors.As(err, new(*meshtype.UnansweredError)) {
		return true
	}
	outages := []error{streamread.ErrIncomplete, nats.ErrDisconnected, nats.ErrReconnectBufExceeded, nats.ErrTimeout, jetstream.ErrNoStreamResponse, context.DeadlineExceeded}
	return slices.ContainsFunc(outages, func(target error) bool { return errors.Is(err, target) })
}

// CannotPlace reports whether a cluster has refused a stream's replicas for lack of suitable servers.
func CannotPlace(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && (api.ErrorCode == codeNoPeers || api.ErrorCode == codeNoResources)
}

// StreamOffline reports whether a stream exists, but all of its servers are down.
func StreamOffline(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && api.ErrorCode == codeStreamOffline
}

// HasNoStorage reports whether a server, cluster or account has refused a stream because of its size.
func HasNoStorage(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && (api.ErrorCode == codeNoStorage || isStorageFull(api))
}

// isStorageFull reports whether the servers that could hold a replica are up but full. Only the error's text says so.
func isStorageFull(api *jetstream.APIError) bool {
	return api.ErrorCode == codeNoPeers && strings.Contains(api.Description, "insufficient storage")
}

// ExplainPlacement adds a remedy to the error of a stream that cannot be placed on its servers.
func ExplainPlacement(err error) error {
	api := (*jetstream.APIError)(nil)
	switch {
	case !errors.As(err, &api):
		return err
	case api.ErrorCode == codeNotClustered:
		return fmt.Errorf("%w: %w", ErrStandalone, err)
	case api.ErrorCode == codeNoStorage:
		return fmt.Errorf("JetStream storage is fully reserved: raise max_file_store in the server's configuration, or make the mesh's streams smaller: %w", err)
	case isStorageFull(api):
		return fmt.Errorf("the cluster's JetStream storage is fully reserved: raise max_file_store on its servers, or make the mesh's streams smaller: %w", err)
	case api.ErrorCode == codeNoPeers:
		return fmt.Errorf("each replica needs a server of its own: start the missing servers, or set replicas to 1: %w", err)
	}
	return err
}

// MayBeClustered reports false if JetStream is known to run on one server. A leaf node does not tell how many servers
// another domain has.
func (b *Bus) MayBeClustered() bool { return b.Conn.ConnectedClusterName() != "" || b.AcrossLink() }

// AcrossLink reports whether the configured JetStream domain lies across a leaf node's link.
func (b *Bus) AcrossLink() bool {
	domain := b.JS.Domain()
	return domain != "" && domain != b.Conn.ConnectedDomain()
}

// AwaitCluster repeats do while a cluster has no leader or lacks servers, for up to clusterTimeout.
func (b *Bus) AwaitCluster(ctx context.Context, do func() error) error {
	clustered := b.MayBeClustered()
	var last error // the last real error, reported in place of a cancellation
	for began := time.Now(); ; {
		err := do()
		if ctx.Err() != nil && last != nil {
			return last
		}
		if !Unreachable(err) || !clustered || ctx.Err() != nil || time.Since(began) > clusterTimeout {
			return err
		}
		last = err
		b.Log.Info().Err(err).Msg("the cluster is not ready, trying again")
		retry.Sleep(ctx, time.Second)
	}
}

// VersionAtLeast compares major.minor.patch; a pre-release counts as its release.
func VersionAtLeast(version, minimum string) bool {
	parse := func(s string) (v [3]int) {
		s, _, _ = strings.Cut(s, "-")
		for i, part := range strings.SplitN(s, ".", 3) {
			v[i], _ = strconv.Atoi(part)
		}
		return v
	}
	a, b := parse(version), parse(minimum)
	return slices.Compare(a[:], b[:]) >= 0
}
