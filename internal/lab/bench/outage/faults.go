package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/natscluster"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/retry"
)

// A fault strikes while events flow, and returns when the cluster is healthy again.
type fault func(*system, context.Context) (outage, error)

// An outage lasts from a kill to an election. It is zero for a restart.
type outage struct {
	killed  time.Time
	elected map[string]time.Time // by consumer: the last election that its events need
}

var faults = map[string]fault{
	"lame-duck": rollingRestart((*natscluster.Node).LameDuck),
	"sigterm":   rollingRestart((*natscluster.Node).Stop),
	"kill":      (*system).killLeader,
}

// rollingRestart stops and starts one server after the other.
func rollingRestart(stop func(*natscluster.Node) error) fault {
	return func(s *system, ctx context.Context) (outage, error) {
		for _, node := range s.cluster.All {
			s.log.Info().Str("server", node.Name).Msg("stopping a server")
			if err := stop(node); err != nil {
				return outage{}, err
			}
			if err := errors.Join(node.Restart(ctx), s.awaitCluster(ctx), retry.Sleep(ctx, time.Second)); err != nil {
				return outage{}, err
			}
		}
		return outage{}, nil
	}
}

// A group is a stream or, with a durable's name, one of the stream's durables. Each group elects its own leader.
type group struct{ stream, durable, consumer string }

// groups lists the groups on an event's path.
func (s *system) groups() []group {
	names := s.operator.Names
	list := []group{{stream: names.EventsStream()}, {stream: names.OutcomesStream()}, {stream: kv.Stream(names.FailuresBucket())}}
	for _, consumer := range consumers {
		list = append(list, group{names.EventsStream(), names.OwnerDurable(consumer), consumer})
	}
	return list
}

// downTime is how long a killed server stays down after the last election.
const downTime = 6 * time.Second

// killLeader makes one server lead every group, and kills it. It takes turns: the relay's server, one without the relay,
// and a service's.
func (s *system) killLeader(ctx context.Context) (o outage, err error) {
	turn := s.kills % 3
	s.kills++
	name := s.clients[turn/2].ConnectedServerName()
	i := slices.IndexFunc(s.cluster.All, func(n *natscluster.Node) bool { return n.Name == name })
	if i < 0 {
		return o, errors.New("a client is not connected")
	}
	i = (i + turn%2) % natscluster.Size
	name = s.cluster.All[i].Name
	for _, g := range s.groups() {
		if err := await(ctx, func(ctx context.Context) error { return s.lead(ctx, g, name) }); err != nil {
			return o, err
		}
	}
	if err := s.journal.awaitHandled(ctx, time.Now()); err != nil { // moving the leaders is no part of this fault
		return o, err
	}
	s.log.Info().Str("server", name).Msg("killing a server")
	o = outage{time.Now(), map[string]time.Time{}}
	s.cluster.All[i].Kill()
	for _, g := range s.groups() {
		if err := await(ctx, func(ctx context.Context) error {
			c, err := s.leader(ctx, g)
			if err != nil || c.Leader == name {
				return fmt.Errorf("%v has no new leader: %v", g, err)
			}
			s.log.Info().Str("stream", g.stream).Str("durable", g.durable).Stringer("after", c.LeaderSince.Sub(o.killed)).Msg("a leader was elected")
			for _, consumer := range consumers {
				if (g.consumer == "" || g.consumer == consumer) && c.LeaderSince.After(o.elected[consumer]) {
					o.elected[consumer] = *c.LeaderSince
				}
			}
			return nil
		}); err != nil {
			return o, err
		}
	}
	return o, errors.Join(retry.Sleep(ctx, downTime), s.cluster.All[i].Restart(ctx), s.awaitCluster(ctx))
}

// leader returns the state of a group that has a leader.
func (s *system) leader(ctx context.Context, g group) (c *jetstream.ClusterInfo, err error) {
	if g.durable == "" {
		stream, err := s.operator.JetStream().Stream(ctx, g.stream)
		if err != nil {
			return nil, err
		}
		c = stream.CachedInfo().Cluster
	} else {
		durable, err := s.operator.JetStream().Consumer(ctx, g.stream, g.durable)
		if err != nil {
			return nil, err
		}
		c = durable.CachedInfo().Cluster
	}
	if c == nil || c.Leader == "" || c.LeaderSince == nil {
		return nil, fmt.Errorf("%v has no leader", g)
	}
	return c, nil
}

// lead returns nil if the server leads the group. Otherwise it asks the leader to hand over.
func (s *system) lead(ctx context.Context, g group, server string) error {
	c, err := s.leader(ctx, g)
	if err != nil || c.Leader == server {
		return err
	}
	api := "STREAM.LEADER.STEPDOWN." + g.stream
	if g.durable != "" {
		api = "CONSUMER.LEADER.STEPDOWN." + g.stream + "." + g.durable
	}
	_, err = s.operator.Conn().RequestWithContext(ctx, jetstream.DefaultAPIPrefix+api, fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, server))
	return errors.Join(fmt.Errorf("%s leads %v", c.Leader, g), err)
}
