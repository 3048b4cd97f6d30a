package mesh

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/jsx/natsconn"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

func TestVersionsAreComparedAsNumbers(t *testing.T) {
	for _, c := range []struct {
		version, least string
		want           bool
	}{
		{"2.12.6", "2.12.6", true},
		{"2.12.5", "2.12.6", false},
		{"2.12.10", "2.12.6", true},
		{"2.9.99", "2.12.6", false},
		{"2.15.3", "2.12.6", true},
		{"3.0.0", "2.12.6", true},
		{"1.99.99", "2.12.6", false},
		{"2.12.6-RC.1", "2.12.6", true},
		{"2.12.5-preview.9", "2.12.6", false},
		{"2.13", "2.12.6", true},
		{"2.12", "2.12.6", false},
		{"", "2.12.6", false},
		{"unknown", "2.12.6", false},
	} {
		if got := versionAtLeast(c.version, c.least); got != c.want {
			t.Errorf("%q at least %q: %v", c.version, c.least, got)
		}
	}
}

func TestClippedTextIsShortAndValid(t *testing.T) {
	for text, want := range map[string]string{
		"short": "short", "a\xffb": "a\ufffdb", "1234567890": "1234567890", "12345678901": "1234567890…", "123456789é": "123456789…", "123456789\xff1": "123456789…",
	} {
		if got := bounds.Clip(text, 10); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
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
		failed := meshtype.Attempt{
			Number: math.MaxInt, Generation: math.MaxInt, Instance: strings.Repeat("<", bounds.MaxAggregate), StartedAt: year9999, Duration: math.MaxInt64,
			ErrorCode: strings.Repeat("c", bounds.MaxConsumer), ErrorMessage: o.Message,
		}
		if o.Earlier = earlier(slices.Repeat([]meshtype.Attempt{failed}, keptAttempts)); len(o.Earlier) == 0 {
			t.Errorf("no room for an earlier attempt with a text of %.5q", text)
		}
		data, err := OutcomeBatch{Instance: strings.Repeat("<", bounds.MaxAggregate), Outcomes: []Outcome{o}}.Encode()
		alone, _ := OutcomeBatch{}.Encode()
		if size := len(data) - len(alone) - 6*bounds.MaxAggregate; err != nil || size > o.maxSize() || len(data)+headerRoom > largestOutcome {
			t.Errorf("outcome of %d bytes with a text of %.5q, bound %d (%v)", size, text, o.maxSize(), err)
		}
	}
}

func TestOutcomesAreReadAsTheyWereWritten(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 678_000, time.UTC)
	ok := Outcome{EventID: "a", Attempt: 1, StartedAt: at, Duration: 1234, StreamSeq: math.MaxUint64, PublishedAt: at.Add(-time.Second)}
	later, retried := ok, ok
	later.EventID, later.Generation, later.Attempt = "b", 3, 2
	retried.EventID, retried.RetryCount = "c", 4
	failed := Outcome{EventID: "d", Attempt: 1, Code: "error", Message: "no", RetryCount: 1, RetryIn: time.Second, StartedAt: at, PublishedAt: at}
	retold := retried
	retold.EventID, retold.Earlier = "e", []meshtype.Attempt{{Number: 3, Generation: 1, Instance: "j", StartedAt: at, Duration: 5, ErrorCode: "error", ErrorMessage: "no"}}
	again := failed
	again.EventID, again.Earlier = "f", retold.Earlier
	noted, postponed := later, failed
	noted.EventID, noted.Message = "g", "answered 200"
	postponed.EventID, postponed.Postponed = "h", true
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

func TestUnreachableServerIsToldFromOneThatRefuses(t *testing.T) {
	for err, want := range map[error]bool{
		&jetstream.APIError{ErrorCode: codeNotAvailable}: true, &jetstream.APIError{ErrorCode: codeNotClustered}: false, &meshtype.UnansweredError{}: true,
		jetstream.ErrNoStreamResponse: true,
		context.DeadlineExceeded:      true, context.Canceled: false, errors.New("x"): false, &meshtype.TopologyError{}: false, &event.FieldError{}: false,
	} {
		if got := Unreachable(fmt.Errorf("wrapped: %w", err)); got != want {
			t.Errorf("%v: %v", err, got)
		}
	}
	if Unreachable(nil) {
		t.Error("nil is unreachable")
	}
}

// The wall clock of a process may be wrong by hours, and jump: times that processes compare are the server's.
func TestClockFollowsTheServerAndNotTheWall(t *testing.T) {
	var c clock
	if d := time.Since(c.now()); d < 0 || d > time.Minute {
		t.Errorf("before the server spoke it is %s off", d)
	}
	said := time.Now().Add(-time.Hour)
	c.set(said)
	c.set(time.Time{}) // an answer without a time
	first := c.now()
	if d := first.Sub(said); d < 0 || d > time.Minute {
		t.Errorf("%s after the server spoke", d)
	}
	if second := c.now(); second.Before(first) {
		t.Error("it goes backwards")
	}
}

func TestReplicasThatFindNoServerComeWithAdvice(t *testing.T) {
	for _, c := range []struct {
		code        jetstream.ErrorCode
		description string
		want        string
		passes      bool
	}{
		{codeNoPeers, "no suitable peers for placement", "start the missing servers", true},
		{codeNoPeers, "no suitable peers for placement, peer offline", "start the missing servers", true},
		{codeNoPeers, "no suitable peers for placement, insufficient storage", "raise max_file_store", false},
		{codeNotClustered, "", "set replicas to 1", false},
	} {
		api := &jetstream.APIError{ErrorCode: c.code, Description: c.description}
		if err := placed(api); !errors.Is(err, api) || !strings.Contains(err.Error(), c.want) || Unreachable(err) != c.passes {
			t.Errorf("%d %s: %v, passes: %v", c.code, c.description, err, Unreachable(err))
		}
	}
	api := &jetstream.APIError{ErrorCode: codeNotAvailable}
	if err := placed(api); err != error(api) {
		t.Errorf("%v", err)
	}
}

// A durable is taken to be stuck when it has messages, there is room for them, and none came for a while.
func TestStalledDurableIsTold(t *testing.T) {
	stuck := jetstream.ConsumerInfo{NumPending: 3}
	stuck.Delivered.Consumer = 7
	for name, c := range map[string]struct {
		change func(*jetstream.ConsumerInfo)
		room   bool
		round  uint64
		want   bool
	}{
		"stuck":            {func(*jetstream.ConsumerInfo) {}, true, 1, true},
		"it moved":         {func(i *jetstream.ConsumerInfo) { i.Delivered.Consumer++ }, true, 1, false},
		"nothing to do":    {func(i *jetstream.ConsumerInfo) { i.NumPending = 0 }, true, 1, false},
		"no room":          {func(*jetstream.ConsumerInfo) {}, false, 1, false},
		"paused":           {func(i *jetstream.ConsumerInfo) { i.Paused = true }, true, 1, false},
		"at a lower limit": {func(i *jetstream.ConsumerInfo) { i.NumAckPending, i.Config.MaxAckPending = 50, 50 }, true, 1, false},
		"full of retries":  {func(i *jetstream.ConsumerInfo) { i.NumAckPending = natsconn.MaxAckPending }, true, 1, false},
		"just bound again": {func(*jetstream.ConsumerInfo) {}, true, 2, false},
	} {
		var i idle
		now := time.Now()
		if i.stalled(&stuck, 1, true, now) || i.stalled(&stuck, 1, true, now.Add(stallAfter)) {
			t.Errorf("%s: stalled too early", name)
		}
		var late idle
		rested := stuck
		rested.NumPending = 0
		if late.stalled(&rested, 1, true, now) || late.stalled(&stuck, 1, true, now.Add(stallAfter+1)) {
			t.Errorf("%s: stalled, although it had nothing to deliver when it was looked at before", name)
		}
		info := stuck
		c.change(&info)
		if got := i.stalled(&info, c.round, c.room, now.Add(stallAfter+1)); got != c.want {
			t.Errorf("%s: stalled %v, want %v", name, got, c.want)
		}
	}
}

func TestEmptyColumnsOfOutcomesCountAsAbsent(t *testing.T) {
	b, err := ParseOutcomes([]byte(`{"ok":{"id":["e1"],"att":[1],"start":[1],"dur":[1],"seq":[1],"pub":[1],"gen":[],"retries":[],"msg":[],"earlier":[]}}`))
	if err != nil || len(b.Outcomes) != 1 {
		t.Errorf("%+v, %v", b, err)
	}
}
