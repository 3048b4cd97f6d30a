package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// lifetimes holds the length of a claim's lease, and the retention of settled commands.
type lifetimes struct{ claim, retention time.Duration }

const (
	defaultClaimTimeout = 10 * time.Minute
	// Longer than the retention of outbox rows, so that a late event cannot recreate a finished command.
	defaultRetention = 30 * 24 * time.Hour
)

func (k *lifetimes) normalize() error {
	k.claim = cmp.Or(k.claim, defaultClaimTimeout)
	k.retention = cmp.Or(k.retention, defaultRetention)
	var errs []error
	if k.claim < time.Second || k.claim > 1000*time.Hour {
		errs = append(errs, &mesh.FieldError{Field: "claimTimeout", Reason: fmt.Sprintf("must be between 1s and 1000h, not %s", k.claim)})
	}
	if k.retention < time.Second || k.retention > 100*365*24*time.Hour {
		errs = append(errs, &mesh.FieldError{Field: "retention", Reason: fmt.Sprintf("must be between 1s and 100 years, not %s", k.retention)})
	}
	return errors.Join(errs...)
}

// headerReserve is the part of max_payload that is reserved for a document's NATS headers.
const headerReserve = 2 << 10

// writeTimeout bounds one write to the bucket. It is short, because a server that dies never replies, and repeating a
// write is safe.
const writeTimeout = 2 * time.Second

// NATS headers of a command's document.
//
// hdrIndex lets a sweep work without reading the body. It holds status, consumer, type, epoch and the due time in
// nanoseconds. hdrWrite is a unique id, by which a writer recognises its own write after a lost reply. hdrOutboxes
// lists the command's outboxes. In a document without that header, the list is only in the body.
const (
	hdrIndex    = "mesh-command"
	hdrWrite    = "mesh-write"
	hdrOutboxes = "mesh-outboxes"
)

// store reads and writes the documents of commands. Reads go to the stream's leader: direct get is off for this bucket.
type store struct{ m *mesh.Mesh }

func (s store) bucket() *kv.Bucket { return kv.Open(s.m.JetStream(), s.m.Names.CommandsBucket()) }

// open looks the bucket's stream up. The reply has the bucket's size, and sets the mesh's clock to the server's time.
func (s store) open(ctx context.Context) (jetstream.Stream, error) {
	return s.m.Open(ctx, s.bucket().Stream)
}

// source selects all documents in the bucket.
func (s store) source() streamread.Source { return s.bucket().Source("*") }

// lastMessage returns the newest message for a command id, or nil if there is none.
func (s store) lastMessage(ctx context.Context, stream jetstream.Stream, id string) (*jetstream.RawStreamMsg, error) {
	msg, err := stream.GetLastMsgForSubject(ctx, s.bucket().Subject(id))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("command: read command %s: %w", id, err)
	}
	return msg, nil
}

// get returns [ErrNotFound] when there is no such command.
func (s store) get(ctx context.Context, id string) (Command, uint64, error) {
	if uuid.Validate(id) != nil {
		return Command{}, 0, fmt.Errorf("%w: %.80q", ErrNotFound, id) // the id may not be valid in a subject
	}
	stream, err := s.open(ctx)
	if err != nil {
		return Command{}, 0, err
	}
	return s.getFrom(ctx, stream, id)
}

func (s store) getFrom(ctx context.Context, stream jetstream.Stream, id string) (c Command, revision uint64, err error) {
	msg, err := s.lastMessage(ctx, stream, id)
	if err != nil {
		return Command{}, 0, err
	}
	if msg == nil || msg.Header.Get("KV-Operation") != "" {
		return Command{}, 0, fmt.Errorf("%w: %s", ErrNotFound, id)
	}
	doc := struct {
		*Command
		Was trimmedFields `json:"was"`
	}{Command: &c}
	if err := json.Unmarshal(msg.Data, &doc); err != nil {
		return Command{}, 0, fmt.Errorf("command: decode command %s: %w", id, err)
	}
	doc.Was.restore(&c)
	c.Outboxes = outboxesOf(c.Headers[outboxesKey])
	c.Headers = withOutboxes(c.Headers, nil)
	return c, msg.Sequence, nil
}

// put stores the command if its document still has the given revision (0 for a new one), or returns [ErrConflict].
func (s store) put(ctx context.Context, c Command, revision uint64) (uint64, error) {
	return s.write(ctx, uuid.NewString(), c, revision)
}

// write is put with a write id, so that a retry can recognise an earlier try whose reply was lost.
func (s store) write(ctx context.Context, write string, c Command, revision uint64) (uint64, error) {
	data, err := c.encode(natsconn.Of(s.m.JetStream()).MaxPayload(ctx) - headerReserve)
	if err != nil {
		return 0, err
	}
	msg := s.bucket().Message(c.ID, data, revision)
	msg.Header.Set(hdrIndex, indexOf(&c))
	msg.Header.Set(hdrWrite, write)
	msg.Header.Set(hdrOutboxes, strings.Join(c.Outboxes, " "))
	var opts []jetstream.PublishOpt
	if c.settled() {
		// Only settled commands expire. A later write, such as a replay, replaces this message and its TTL.
		opts = append(opts, jetstream.WithMsgTTL(max(c.ExpiresAt.Sub(c.UpdatedAt).Round(time.Second), time.Second)))
	}
	writing, cancel := context.WithTimeout(ctx, writeTimeout)
	ack, err := s.m.JetStream().PublishMsg(writing, msg, opts...)
	cancel()
	if err == nil {
		return ack.Sequence, nil
	}
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) || ctx.Err() != nil {
		return 0, fmt.Errorf("command: write command %s: %w", c.ID, err)
	}
	// The write may have succeeded anyway: the client resends unanswered publishes, and can conflict with itself.
	var last *jetstream.RawStreamMsg
	stream, lookErr := s.open(ctx)
	if lookErr == nil {
		last, lookErr = s.lastMessage(ctx, stream, c.ID)
	}
	switch {
	case lookErr != nil:
		return 0, fmt.Errorf("command: write command %s: %w", c.ID, errors.Join(err, lookErr))
	case last != nil && last.Header.Get(hdrWrite) == write:
		return last.Sequence, nil
	case kv.IsConflict(err):
		return 0, ErrConflict
	}
	return 0, fmt.Errorf("command: write command %s: %w", c.ID, err)
}

// publishHint publishes the message that wakes an executor for a command.
func (s store) publishHint(ctx context.Context, consumer, commandType, id string) error {
	return s.sendHint(ctx, consumer, commandType, id, nil)
}

// hdrRepeat marks a hint that was sent in case the first one is lost.
const hdrRepeat = "mesh-repeat"

func (s store) repeatHint(ctx context.Context, consumer, commandType, id string) error {
	return s.sendHint(ctx, consumer, commandType, id, nats.Header{hdrRepeat: {"true"}})
}

func (s store) sendHint(ctx context.Context, consumer, commandType, id string, header nats.Header) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err := s.m.JetStream().PublishMsg(ctx, &nats.Msg{Subject: s.m.Names.CommandSubject(consumer, commandType), Header: header, Data: []byte(id)})
	if err != nil {
		return fmt.Errorf("command: send the hint for command %s: %w", id, err)
	}
	return nil
}

// An indexHeader is the parsed form of a document's hdrIndex header.
type indexHeader struct {
	status, consumer, commandType string
	epoch                         uint64
	due                           time.Time // when the command needs an executor; zero means never
}

func (i *indexHeader) settled() bool { return i.status == StatusSucceeded || i.status == StatusSkipped }

func indexOf(c *Command) string {
	var due int64
	if at := c.dueAt(); !at.IsZero() {
		due = at.UnixNano()
	}
	return fmt.Sprintf("%s %s %s %d %d", c.Status, c.Consumer, c.Type, c.Epoch, due)
}

func parseIndex(header nats.Header) (i indexHeader, ok bool) {
	fields := strings.Fields(header.Get(hdrIndex))
	if len(fields) != 5 {
		return indexHeader{}, false
	}
	epoch, epochErr := strconv.ParseUint(fields[3], 10, 64)
	due, dueErr := strconv.ParseInt(fields[4], 10, 64)
	if epochErr != nil || dueErr != nil {
		return indexHeader{}, false
	}
	i = indexHeader{status: fields[0], consumer: fields[1], commandType: fields[2], epoch: epoch}
	if due != 0 {
		i.due = time.Unix(0, due)
	}
	return i, true
}
