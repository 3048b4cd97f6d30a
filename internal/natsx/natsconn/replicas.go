package natsconn

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// maxFollowerSilence is how long a follower may be silent before it counts as lost: five heartbeats. The server's own
// flags are unreliable: Offline may be set minutes after a crash, and Current is false whenever a write is in flight.
const maxFollowerSilence = 5 * time.Second

// FollowerLost reports whether a stream's leader has lost contact with one of its followers.
func FollowerLost(stream *jetstream.StreamInfo, follower *jetstream.PeerInfo) bool {
	silence := follower.Active
	if since := stream.Cluster.LeaderSince; silence == 0 && !follower.Current && since != nil { // this leader has never heard from the follower
		silence = stream.TimeStamp.Sub(*since)
	}
	return follower.Offline || silence > maxFollowerSilence
}

// HasQuorum reports whether a stream has a leader that reaches a majority of the replicas, and so can store messages.
func HasQuorum(stream *jetstream.StreamInfo) bool {
	if stream.Cluster == nil || stream.Config.Replicas <= 1 {
		return true
	}
	reached := 1
	for _, follower := range stream.Cluster.Replicas {
		if !FollowerLost(stream, follower) {
			reached++
		}
	}
	return stream.Cluster.Leader != "" && reached > stream.Config.Replicas/2
}

// Leadership names the leader of a stream or durable, and its term: the result changes with each election.
func Leadership(c *jetstream.ClusterInfo) string {
	if c == nil || c.LeaderSince == nil {
		return ""
	}
	return c.Leader + " since " + c.LeaderSince.String()
}
