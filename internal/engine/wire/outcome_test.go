package wire

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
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
		var want storedBatch
		if err := json.Unmarshal(data, &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: scanned %+v, decoded %+v, %v", data, got.Succeeded, want.Succeeded, err)
		}
	}
	if scanned < 1000 {
		t.Errorf("only %d copies were scanned", scanned)
	}
}

// The bound by which batches are cut to the server's max_payload.
func TestOutcomeIsNeverLargerThanItsBound(t *testing.T) {
	year9999 := time.Date(9999, 12, 31, 23, 59, 59, 999_999_999, time.FixedZone("", 14*60*60))
	for _, text := range []string{"success", "", "<", "\x01", `"`, "\u2028", "é"} {
		code := strings.Repeat("c", bounds.MaxConsumer)
		if text == "success" {
			text, code = "", ""
		}
		o := Outcome{
			EventID: strings.Repeat("i", bounds.MaxConsumer), Generation: math.MaxInt, Attempt: math.MaxInt, Code: code,
			Message: bounds.Clip(strings.Repeat(text, bounds.MaxErrorText), bounds.MaxErrorText), RetryCount: math.MaxInt, Exhausted: true, RetryIn: math.MaxInt64,
			StartedAt: year9999, Duration: math.MaxInt64, StreamSeq: math.MaxUint64, PublishedAt: year9999,
		}
		failed := mesh.Attempt{
			Number: math.MaxInt, Generation: math.MaxInt, Instance: strings.Repeat("<", bounds.MaxAggregate), StartedAt: year9999, Duration: math.MaxInt64,
			ErrorCode: strings.Repeat("c", bounds.MaxConsumer), ErrorMessage: o.Message,
		}
		o.Earlier = EarlierFailures(slices.Repeat([]mesh.Attempt{failed}, KeptAttempts))
		if len(o.Earlier) == 0 {
			t.Errorf("no room for an earlier attempt with a text of %.5q", text)
		}
		data, err := OutcomeBatch{Instance: strings.Repeat("<", bounds.MaxAggregate), Outcomes: []Outcome{o}}.Encode()
		alone, _ := OutcomeBatch{}.Encode()
		if size := len(data) - len(alone) - 6*bounds.MaxAggregate; err != nil || size > o.MaxSize() || len(data)+HeaderRoom > MaxOutcomeBytes {
			t.Errorf("outcome of %d bytes with a text of %.5q, bound %d (%v)", size, text, o.MaxSize(), err)
		}
	}
}

func TestOutcomesAreReadAsTheyWereWritten(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 678_000, time.UTC)
	ok := Outcome{EventID: "a", Attempt: 1, StartedAt: at, Duration: 1234, StreamSeq: math.MaxUint64, PublishedAt: at.Add(-time.Second)}
	later, retried := ok, ok
	later.EventID = "b"
	later.Generation = 3
	later.Attempt = 2
	retried.EventID = "c"
	retried.RetryCount = 4
	failed := Outcome{EventID: "d", Attempt: 1, Code: "error", Message: "no", RetryCount: 1, RetryIn: time.Second, StartedAt: at, PublishedAt: at}
	retold := retried
	retold.EventID = "e"
	retold.Earlier = []mesh.Attempt{{Number: 3, Generation: 1, Instance: "j", StartedAt: at, Duration: 5, ErrorCode: "error", ErrorMessage: "no"}}
	again := failed
	again.EventID = "f"
	again.Earlier = retold.Earlier
	noted, postponed := later, failed
	noted.EventID = "g"
	noted.Message = "answered 200"
	postponed.EventID = "h"
	postponed.Postponed = true
	for _, outcomes := range [][]Outcome{{ok}, {ok, later}, {ok, retried}, {failed}, {retold}, {noted, ok}, {ok, later, retried, retold, noted, failed, again, postponed}} {
		want := OutcomeBatch{Instance: "i", Outcomes: outcomes}
		data, err := want.Encode()
		if err != nil {
			t.Fatal(err)
		}
		got, err := ParseOutcomes(data)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v %s", data, err, diff)
		}
	}
	for _, broken := range []string{
		``, `[]`, `{}`, `{"outcomes":[{"id":"a","att":1}]}`, `{"ok":{"id":["a"]}}`, `{"failed":[{"id":"a","att":1}]}`, `{"ok":{"id":["a"],"att":[1],"start":[1],"dur":[1],"seq":[-1],"pub":[1]}}`,
		`{"ok":{"id":["a"],"att":[1],"start":[1],"dur":[1],"seq":[1],"pub":[1,2]}}`, `{"ok":{"id":["a"],"gen":[1,2],"att":[1],"start":[1],"dur":[1],"seq":[1],"pub":[1]}}`,
	} {
		if b, err := ParseOutcomes([]byte(broken)); err == nil {
			t.Errorf("%s is read as %+v", broken, b)
		}
	}
}

func TestEmptyColumnsOfOutcomesCountAsAbsent(t *testing.T) {
	b, err := ParseOutcomes([]byte(`{"ok":{"id":["e1"],"att":[1],"start":[1],"dur":[1],"seq":[1],"pub":[1],"gen":[],"retries":[],"msg":[],"earlier":[]}}`))
	if err != nil || len(b.Outcomes) != 1 {
		t.Errorf("%+v, %v", b, err)
	}
}

func TestBatchOfOnlyFailuresIsRead(t *testing.T) {
	b, err := ParseOutcomes([]byte(`{"instance":"p1","failed":[{"id":"e1","att":1,"code":"timeout"}]}`))
	if err != nil || b.Instance != "p1" || len(b.Outcomes) != 1 {
		t.Errorf("%+v, %v", b, err)
	}
}
