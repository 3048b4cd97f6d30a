package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

func TestReplicaFaultsAreReportedOncePerServer(t *testing.T) {
	now := time.Now()
	well := jetstream.PeerInfo{Current: true, Active: time.Millisecond}
	dead := jetstream.PeerInfo{Active: 6 * time.Second, Lag: 1}
	for name, c := range map[string]struct {
		b, c         jetstream.PeerInfo
		level, found string
	}{
		"a write is on its way": {well, jetstream.PeerInfo{Active: time.Millisecond, Lag: 1}, OK, "2 streams are replicated"},
		"dead":                  {well, dead, Warning, "server c is down or unreachable: a replica is missing for 2 streams"},
		"dead and idle":         {well, jetstream.PeerInfo{Current: true, Active: 6 * time.Second}, Warning, "server c is down"},
		"dead former leader":    {well, jetstream.PeerInfo{}, Warning, "server c is down"},
		"catching up":           {well, jetstream.PeerInfo{Active: time.Millisecond, Lag: 50_000}, Warning, "server c is up to 50000 operations behind on 2 streams"},
		"two dead":              {dead, dead, Error, "no leader with a majority of the replicas for 2 streams"},
	} {
		c.b.Name = "b"
		c.c.Name = "c"
		info := &jetstream.StreamInfo{Config: jetstream.StreamConfig{Replicas: 3}, TimeStamp: now,
			Cluster: &jetstream.ClusterInfo{Leader: "a", LeaderSince: new(now.Add(-time.Minute)), Replicas: []*jetstream.PeerInfo{&c.b, &c.c}}}
		if f := replicaFindings([]*jetstream.StreamInfo{info, info}); len(f) != 1 || f[0].Level != c.level || !strings.Contains(f[0].Found, c.found) {
			t.Errorf("%s: got %+v, want one finding of level %s with %q", name, f, c.level, c.found)
		}
	}
}
