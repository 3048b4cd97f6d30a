package topology

import (
	"bufio"
	"encoding/json"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh/meshtype"
)

// Programs of release 0.1 look up these streams at their start, and refuse one that is missing or differs. A later release
// declares its streams in laterStreams.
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
	names, _ := meshtype.NewNames("")
	got := requiredStreams(meshtype.Topology{}, names)
	for i := range got {
		got[i].Description = "" // for people
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-release 0.1 +now)\n%s", diff)
	}
}
