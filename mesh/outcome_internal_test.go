package mesh

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
)

// The scan takes the usual batch. Of every damaged copy it reads the same as package json, or nothing.
func TestScanOfSuccessesAgreesWithPackageJSON(t *testing.T) {
	at := time.UnixMicro(1_800_000_000_000_000)
	usual, err := OutcomeBatch{Instance: "shop-1", Outcomes: []Outcome{
		{EventID: "a1", Attempt: 1, StartedAt: at, Duration: 1200, StreamSeq: 7, PublishedAt: at},
		{EventID: "b2", Attempt: 10, StartedAt: at, StreamSeq: 1 << 40, PublishedAt: at},
	}}.Encode()
	if _, ok := scanSuccesses(usual); err != nil || !ok {
		t.Fatalf("not scanned: %s, %v", usual, err)
	}
	const bytes = "0123456789-+.e\"\\,:[]{} \n\x00\xffan"
	random, scanned := rand.New(rand.NewPCG(1, 2)), 0
	for range 20_000 {
		data := slices.Clone(usual)
		for range 1 + random.IntN(3) {
			i := random.IntN(len(data))
			data = slices.Replace(data, i, i+random.IntN(2), slices.Repeat([]byte{bytes[random.IntN(len(bytes))]}, []int{0, 1, 1, 10}[random.IntN(4)])...)
		}
		got, ok := scanSuccesses(data)
		if !ok {
			continue
		}
		scanned++
		var want batchWire
		if err := json.Unmarshal(data, &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: scanned %+v, decoded %+v, %v", data, got.Succeeded, want.Succeeded, err)
		}
	}
	if scanned < 1000 {
		t.Errorf("only %d copies were scanned", scanned)
	}
}
