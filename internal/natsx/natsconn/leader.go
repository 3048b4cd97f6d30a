package natsconn

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"

	"jetmesh/internal/retry"
)

// In a cluster, a server that does not lead a stream or durable may still answer for it: a follower without a leader,
// or a server that has just started, perhaps with an empty store. It reports its own state, or says "not found". The
// client gets only the first answer. So every lookup asks until it has the leader's word, or else times out.

// errNotLeader marks an answer that proves nothing.
var errNotLeader = errors.New("a server answered that is not the leader")

// askLeader is [callUntilDenied] for a request that is repeated while it returns errNotLeader.
func askLeader[T any](ctx context.Context, g *JS, subject string, ask func(context.Context) (T, error)) (T, error) {
	return callUntilDenied(ctx, g, subject, func(ctx context.Context) (none T, _ error) {
		for b := retry.Start(5*time.Millisecond, 250*time.Millisecond); ctx.Err() == nil; b.Wait(ctx) {
			if v, err := ask(ctx); !errors.Is(err, errNotLeader) {
				return v, err
			}
		}
		return none, ctx.Err()
	})
}

// checkLeader returns errNotLeader unless the server that sent c leads the group. Only the leader tells since when.
func checkLeader(c *jetstream.ClusterInfo) error {
	if c != nil && c.RaftGroup != "" && c.LeaderSince == nil {
		return errNotLeader
	}
	return nil
}

// checkStream is checkLeader for a stream. A server that has not joined the stream's group yet describes itself like
// the only replica.
func checkStream(info *jetstream.StreamInfo) error {
	if c := info.Cluster; info.Config.Replicas > 1 && c != nil && c.Name != "" && c.RaftGroup == "" {
		return errNotLeader
	}
	return checkLeader(info.Cluster)
}

// checkConsumer is checkLeader for a consumer. Some NATS versions do not say "not found" while they load a consumer,
// but report an empty state without a cluster.
func (g *JS) checkConsumer(info *jetstream.ConsumerInfo) error {
	if replicated, _ := g.replicated.Load(info.Stream); replicated == true && info.Cluster == nil && !g.isAlone() {
		return errNotLeader
	}
	return checkLeader(info.Cluster)
}

// isAlone reports whether the connected server is the only one that can answer. A leaf node has a cluster's name too.
func (g *JS) isAlone() bool {
	return g.domain == "" && g.Conn().ConnectedClusterName() == "" && g.Conn().IsConnected()
}

// confirmNoStream returns err, unless it says "stream not found" of a stream that exists. It asks for a message, since
// only a leader answers that. A user who may not read the stream has to believe err.
func (g *JS) confirmNoStream(ctx context.Context, stream string, err error) error {
	if !errors.Is(err, jetstream.ErrStreamNotFound) || g.isAlone() || !g.MayPublish(ctx, jsAPI+"STREAM.MSG.GET."+stream) {
		return err
	}
	switch answer := g.call(ctx, RequestTimeout, "STREAM.MSG.GET."+stream, map[string]int64{"seq": math.MaxInt64}, new(apiResponse)); {
	case errors.Is(answer, jetstream.ErrStreamNotFound), errors.Is(answer, nats.ErrPermissionViolation):
		return err
	case answer == nil, errors.Is(answer, jetstream.ErrMsgNotFound):
		return errNotLeader
	default:
		return answer
	}
}

// loadingDelay is how long a server that is still loading a consumer waits before it says "consumer not found".
const loadingDelay = 500 * time.Millisecond

// confirmNoConsumer returns err, unless it says "not found" of a consumer that exists. A listing would tell too, but
// not every role may list, and a listing waits seconds for each new durable's election.
func (g *JS) confirmNoConsumer(ctx context.Context, stream, name string, err error) error {
	if !isNotFound(err) || g.isAlone() {
		return err
	}
	took, answer := g.askMetaLeader(ctx, stream, name)
	if isNotFound(answer) && took < loadingDelay {
		return answer
	}
	if !isNotFound(answer) && !isUnsupportedLevel(answer) {
		return answer
	}
	// A name that nobody has shows how a true "not found" looks from here.
	nobody := nuid.Next()
	if !g.MayPublish(ctx, jsAPI+"CONSUMER.INFO."+stream+"."+nobody) { // a denial would also end the lookups beside this one
		return err
	}
	usual, control := g.askMetaLeader(ctx, stream, nobody)
	switch {
	case isUnsupportedLevel(control): // one server behind a leaf node
		return err
	case errors.Is(control, nats.ErrPermissionViolation): // the user may look up only its own durables
		return err
	case !isNotFound(control):
		return control
	case isNotFound(answer) && took < usual+loadingDelay/2: // the network is slow
		return answer
	}
	return errNotLeader
}

// askMetaLeader looks a consumer up with an API level that no server has, so it always returns an error. JetStream's
// meta leader, which knows all consumers, says "not found" before it looks at the level. Any other server rejects the
// level, or waits for loadingDelay.
func (g *JS) askMetaLeader(ctx context.Context, stream, name string) (took time.Duration, _ error) {
	subject, began := jsAPI+"CONSUMER.INFO."+stream+"."+name, time.Now()
	header := nats.Header{"Nats-Required-Api-Level": {strconv.Itoa(math.MaxInt32)}}
	msg, err := callUntilDenied(ctx, g, subject, func(ctx context.Context) (*nats.Msg, error) {
		return g.Conn().RequestMsgWithContext(ctx, &nats.Msg{Subject: g.Route(subject), Header: header})
	})
	if err != nil {
		return 0, err
	}
	var answer apiResponse
	if err := json.Unmarshal(msg.Data, &answer); err != nil {
		return 0, err
	}
	switch {
	case answer.Error == nil:
		err = errNotLeader
	case answer.Error.ErrorCode == jetstream.JSErrCodeConsumerNotFound:
		err = jetstream.ErrConsumerNotFound
	case answer.Error.ErrorCode == jetstream.JSErrCodeStreamNotFound:
		err = jetstream.ErrStreamNotFound
	default:
		err = answer.Error
	}
	return time.Since(began), err
}

func isNotFound(err error) bool {
	return errors.Is(err, jetstream.ErrConsumerNotFound) || errors.Is(err, jetstream.ErrStreamNotFound)
}

const codeRequiredAPILevel = 10185

func isUnsupportedLevel(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && api.ErrorCode == codeRequiredAPILevel
}

// ReplicaState returns a stream's info as any of its servers has it, so it also works without a leader. It is for
// diagnoses: nothing may be decided by it.
func (g *JS) ReplicaState(ctx context.Context, name string) (*jetstream.StreamInfo, error) {
	return askLeader(ctx, g, jsAPI+"STREAM.INFO."+name, func(ctx context.Context) (*jetstream.StreamInfo, error) {
		s, err := g.JetStream.Stream(ctx, name)
		if err != nil {
			return nil, g.confirmNoStream(ctx, name, err)
		}
		if info := s.CachedInfo(); checkStream(info) != nil && info.Cluster.Leader != "" {
			return nil, errNotLeader // a follower does not know how the other followers are doing
		}
		return s.CachedInfo(), nil
	})
}
