package topology

import (
	"bufio"
	"encoding/json"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh"
)

// Existing meshes have these streams, and a process refuses one that is missing or differs.
func TestStreamsOfTheFirstReleaseStayAsTheyAre(t *testing.T) {
	file, err := os.Open("testdata/first-release-streams.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var want []jetstream.StreamConfig
	for lines := bufio.NewScanner(file); lines.Scan(); {
		var cfg jetstream.StreamConfig
		if err := json.Unmarshal(lines.Bytes(), &cfg); err != nil {
			t.Fatal(err)
		}
		want = append(want, cfg)
	}
	names, _ := mesh.NewNames("")
	got := requiredStreams(mesh.Topology{}, names)[:len(want)]
	for i := range got {
		got[i].Description = "" // for people
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-stored +now)\n%s", diff)
	}
}
