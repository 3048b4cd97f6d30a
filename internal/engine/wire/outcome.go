package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/eventstate"
	"jetmesh/mesh"
)

// An Outcome is the result of one attempt. The handler's process sends it to the event's outbox, where it settles the
// row and joins the delivery log. The JSON names are short to save space, and cannot change because batches are stored.
type Outcome struct {
	EventID    string `json:"id"`
	Generation int    `json:"gen,omitempty"`
	Attempt    int    `json:"att"`

	// Code is empty for a success. A failure has retries left unless Exhausted is set.
	Code       string        `json:"code,omitempty"`
	Message    string        `json:"msg,omitempty"`     // the error text, or for a success the text given to mesh.Delivery.Note
	RetryCount int           `json:"retries,omitempty"` // the event's failures, including this one
	Exhausted  bool          `json:"exh,omitempty"`
	RetryIn    time.Duration `json:"in,omitempty"`    // nanoseconds until the next attempt
	Postponed  bool          `json:"later,omitempty"` // the message is acked, and the relay republishes the row
	Counted    bool          `json:"cnt,omitempty"`   // although Postponed is set, the run was a failed attempt

	// Wait says why the event waits for another run.
	Wait eventstate.Wait `json:"wait,omitempty"`

	// Working marks a progress report from a handler that is still running.
	Working *WorkingOn `json:"working,omitempty"`
	// Command reports the state of the compensation command created from the event: "made", "open" or "ended".
	Command string `json:"command,omitempty"`
	// CommandExpires is set if the command was skipped. It can be replayed until then.
	CommandExpires time.Time `json:"expires,omitzero"`

	StartedAt time.Time     `json:"start"`
	Duration  time.Duration `json:"dur"` // the handler's run time, in nanoseconds

	StreamSeq   uint64    `json:"seq"` // the message's sequence in the events stream
	PublishedAt time.Time `json:"pub"` // when the events stream stored the message

	// Earlier holds as many of the record's previous failed attempts as fit. Their own outcomes may arrive after this
	// one, or be lost.
	Earlier []mesh.Attempt `json:"earlier,omitempty"`
}

// CodeReturned is the Code of a postponed outcome whose message was acked without a run. The relay sends the event again
// if its row still needs that. With Attempt 0 the outcome changes no row.
const CodeReturned = "held"

// IsReturned reports whether the outcome has [CodeReturned].
func (o *Outcome) IsReturned() bool { return o.Postponed && o.Code == CodeReturned }

// Succeeded reports whether the handler returned without error.
func (o *Outcome) Succeeded() bool { return o.Code == "" }

// MaxSize returns an upper bound on the outcome's JSON size in bytes. Escaping may turn one byte into six.
func (o *Outcome) MaxSize() int {
	earlier := 0
	for i := range o.Earlier {
		earlier += 320 + 6*(len(o.Earlier[i].Instance)+len(o.Earlier[i].ErrorMessage))
	}
	return 512 + 6*len(o.Message) + min(earlier, maxEarlierBytes)
}

// maxEarlierBytes bounds the JSON of Earlier in bytes.
const maxEarlierBytes = 16 << 10

// EarlierFailures returns the latest failed attempts that fit into an outcome.
func EarlierFailures(attempts []mesh.Attempt) []mesh.Attempt {
	var failed []mesh.Attempt
	size := len(`,"earlier":[]`)
	for _, a := range slices.Backward(attempts) {
		if a.ErrorCode == "" {
			continue
		}
		data, err := json.Marshal(a)
		size += len(data) + len(`,`)
		if err != nil || size > maxEarlierBytes {
			break
		}
		failed = append(failed, a)
	}
	slices.Reverse(failed)
	return failed
}

// An OutcomeBatch is one message of the outcomes stream.
type OutcomeBatch struct {
	Instance string // the process that ran the handlers
	Outcomes []Outcome
}

// storedBatch is the stored form of a batch. Nearly all outcomes are successes, so those are stored as columns: the
// relay decodes columns in a quarter of the time of a list of objects.
type storedBatch struct {
	Instance  string          `json:"instance"`
	Succeeded *successColumns `json:"ok,omitempty"`
	Failed    []Outcome       `json:"failed,omitempty"`
}

// successColumns holds columns of equal length. Times are Unix microseconds, the precision of Postgres.
type successColumns struct {
	EventID     []string `json:"id"`
	Generation  []int    `json:"gen,omitempty"` // omitted if every value is 0
	Attempt     []int    `json:"att"`
	RetryCount  []int    `json:"retries,omitempty"` // omitted if every value is 0
	StartedAt   []int64  `json:"start"`
	Duration    []int64  `json:"dur"` // handler run times, in nanoseconds
	StreamSeq   []uint64 `json:"seq"`
	PublishedAt []int64  `json:"pub"`

	Message []string         `json:"msg,omitempty"`     // omitted if no handler left a note
	Earlier [][]mesh.Attempt `json:"earlier,omitempty"` // omitted if no event had failed before
}

// Encode returns the batch in the format that [ParseOutcomes] reads.
func (b OutcomeBatch) Encode() ([]byte, error) {
	w := storedBatch{Instance: b.Instance}
	n := len(b.Outcomes)
	s := successColumns{
		EventID: make([]string, 0, n), Generation: make([]int, 0, n), Attempt: make([]int, 0, n), RetryCount: make([]int, 0, n),
		StartedAt: make([]int64, 0, n), Duration: make([]int64, 0, n), StreamSeq: make([]uint64, 0, n), PublishedAt: make([]int64, 0, n),
	}
	again, retried := false, false
	for i := range b.Outcomes {
		o := &b.Outcomes[i]
		if !o.Succeeded() {
			w.Failed = append(w.Failed, *o)
			continue
		}
		again = again || o.Generation != 0
		retried = retried || o.RetryCount != 0
		s.EventID = append(s.EventID, o.EventID)
		s.Generation = append(s.Generation, o.Generation)
		s.Attempt = append(s.Attempt, o.Attempt)
		s.RetryCount = append(s.RetryCount, o.RetryCount)
		s.StartedAt = append(s.StartedAt, o.StartedAt.UnixMicro())
		s.Duration = append(s.Duration, int64(o.Duration))
		s.StreamSeq = append(s.StreamSeq, o.StreamSeq)
		s.PublishedAt = append(s.PublishedAt, o.PublishedAt.UnixMicro())
		if o.Message != "" && s.Message == nil {
			s.Message = make([]string, len(s.EventID)-1, n)
		}
		if s.Message != nil {
			s.Message = append(s.Message, o.Message)
		}
		if len(o.Earlier) > 0 && s.Earlier == nil {
			s.Earlier = make([][]mesh.Attempt, len(s.EventID)-1, n)
		}
		if s.Earlier != nil {
			s.Earlier = append(s.Earlier, o.Earlier)
		}
	}
	if !again {
		s.Generation = nil
	}
	if !retried {
		s.RetryCount = nil
	}
	if len(s.EventID) > 0 {
		w.Succeeded = &s
	}
	data, err := json.Marshal(w)
	if err != nil {
		return nil, fmt.Errorf("mesh: encode outcomes: %w", err)
	}
	return data, nil
}

// ParseOutcomes reads a message of the outcomes stream: successes first.
func ParseOutcomes(data []byte) (OutcomeBatch, error) {
	w, ok := scanSuccesses(data)
	if !ok {
		if err := json.Unmarshal(data, &w); err != nil {
			return OutcomeBatch{}, fmt.Errorf("mesh: decode outcomes: %w", err)
		}
	}
	b := OutcomeBatch{Instance: w.Instance}
	if w.Succeeded != nil {
		var err error
		if b.Outcomes, err = w.Succeeded.rows(len(w.Failed)); err != nil {
			return OutcomeBatch{}, fmt.Errorf("mesh: decode outcomes: %w", err)
		}
	}
	for i := range w.Failed {
		if w.Failed[i].Succeeded() {
			return OutcomeBatch{}, fmt.Errorf("mesh: decode outcomes: the failure of event %.80q has no code", w.Failed[i].EventID)
		}
	}
	b.Outcomes = append(b.Outcomes, w.Failed...)
	if len(b.Outcomes) == 0 {
		return OutcomeBatch{}, errors.New("mesh: decode outcomes: the message holds no outcome")
	}
	return b, nil
}

// scanSuccesses is a fast path for the usual batch, which has only successes without earlier failures. It takes 0.4 µs
// of CPU time per event, where encoding/json takes 2.1 µs. The relay needs 14 µs in all.
func scanSuccesses(data []byte) (storedBatch, bool) {
	in, s := newScanner(data), new(successColumns)
	instance := in.after(`{"instance":`).text()
	s.EventID = scanList(in.after(`,"ok":{"id":`), 0, in.text)
	n := len(s.EventID)
	s.Attempt = scanList(in.after(`,"att":`), n, func() int { return int(in.number(31)) })
	micros := func() int64 { return int64(in.number(63)) }
	s.StartedAt = scanList(in.after(`,"start":`), n, micros)
	s.Duration = scanList(in.after(`,"dur":`), n, micros)
	s.StreamSeq = scanList(in.after(`,"seq":`), n, func() uint64 { return in.number(63) })
	s.PublishedAt = scanList(in.after(`,"pub":`), n, micros)
	if !in.after(`}}`).done() {
		return storedBatch{}, false
	}
	return storedBatch{Instance: instance, Succeeded: s}, true
}

// rows converts the columns to outcomes, with spare capacity for more.
func (s *successColumns) rows(more int) ([]Outcome, error) {
	n := len(s.EventID)
	for _, length := range []int{len(s.Attempt), len(s.StartedAt), len(s.Duration), len(s.StreamSeq), len(s.PublishedAt)} {
		if length != n {
			return nil, fmt.Errorf("malformed outcome batch: %d event ids, but a column has %d values", n, length)
		}
	}
	for _, length := range []int{len(s.Generation), len(s.RetryCount), len(s.Message), len(s.Earlier)} {
		if length != 0 && length != n {
			return nil, fmt.Errorf("malformed outcome batch: %d event ids, but a column has %d values", n, length)
		}
	}
	rows := make([]Outcome, n, n+more)
	for i := range rows {
		o := &rows[i]
		o.EventID = s.EventID[i]
		o.Attempt = s.Attempt[i]
		o.Duration = time.Duration(s.Duration[i])
		o.StreamSeq = s.StreamSeq[i]
		o.StartedAt = time.UnixMicro(s.StartedAt[i]).UTC()
		o.PublishedAt = time.UnixMicro(s.PublishedAt[i]).UTC()
		if len(s.Generation) > 0 {
			o.Generation = s.Generation[i]
		}
		if len(s.RetryCount) > 0 {
			o.RetryCount = s.RetryCount[i]
		}
		if len(s.Message) > 0 {
			o.Message = s.Message[i]
		}
		if len(s.Earlier) > 0 {
			o.Earlier = s.Earlier[i]
		}
	}
	return rows, nil
}

// MaxOutcomeBytes bounds the JSON of one outcome and of the batch's envelope.
const MaxOutcomeBytes = 32 << 10

// HeaderRoom is the part of max_payload that is reserved for the headers of records and outcomes.
const HeaderRoom = 1 << 10

// KeptAttempts is how many of the latest attempts a failure record keeps.
const KeptAttempts = 20

// InEarlier reports whether Earlier ends with the outcome's own attempt. That attempt is a run of OnExhausted, whose result
// differs from the event's error.
func (o *Outcome) InEarlier() bool {
	n := len(o.Earlier)
	return n > 0 && !o.Succeeded() && o.Earlier[n-1].Generation == o.Generation && o.Earlier[n-1].Number == o.Attempt
}

// FunctionRan reports whether the attempt was a successful run of OnExhausted, which leaves its event exhausted.
func (o *Outcome) FunctionRan() bool {
	return o.InEarlier() && o.Earlier[len(o.Earlier)-1].ErrorCode == invoke.CodeOnExhaustedRan
}

// WorkingOn identifies the attempt whose handler is running. It is stored in outcomes.
type WorkingOn struct {
	Generation int `json:"gen,omitempty"`
	Attempt    int `json:"att"`
}

// The states of a compensation command, as stored in outcomes. If two outcomes differ, the later one wins.
const (
	CommandMade  = "made"  // the command was created; never overrides a reported state
	CommandOpen  = "open"  // the command is pending, or pending again
	CommandEnded = "ended" // the command succeeded or was skipped
)
