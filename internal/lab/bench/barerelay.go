package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Modes of a bare relay: how it updates a published row.
const (
	bareMarks   = "marks"   // it is marked by its ack
	bareBatches = "batches" // the same, published in atomic batches
	bareSettles = "settles" // it is settled by what the handlers say, and not marked: one update per event
	bareListens = "listens" // the same for rows that are written later, which notify it

	bareReady = "jetmesh bare-relay: ready"
	bareRead  = 1000 // rows at once, and messages of an atomic batch
	bareReads = 1024 // that may wait for their update
)

// A BareRelay is the loop that a relay is at heart, in a process of its own: it reads rows by their number, publishes them and
// updates them. It has no lease, finds no row that commits late, repeats nothing and gives up at the first error; so it shows
// what the mesh's guarantees cost.
type BareRelay struct {
	DatabaseURL, NATSURL string
	Output               io.Writer // gets a line when the relay is ready

	way    string
	schema outbox.Schema
	names  mesh.Names
	nc     *nats.Conn
	source string // of the outbox
	reader *pgx.Conn
	writer *pgx.Conn
	acked  chan []published

	query    string // of the reads
	seqs     [bareRead]int64
	messages [bareRead]*nats.Msg
}

// published is a row in the stream.
type published struct {
	seq       int64
	streamSeq uint64
}

// Flags are those of the command that runs it.
func (r *BareRelay) Flags() (flags *flag.FlagSet, profile *string) {
	flags = flag.NewFlagSet("bare-relay", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // the error tells
	flags.StringVar(&r.way, "way", "", "marks, batches, settles or listens")
	flags.Func("schema", "of the outbox", func(s string) error { r.schema = outbox.Schema(s); return nil })
	flags.Func("prefix", "of the mesh", func(s string) (err error) { r.names, err = mesh.NewNames(s); return err })
	return flags, flags.String("cpu-profile", "", "file to write a profile to")
}

// Run publishes the rows that are there, and updates them until ctx ends.
func (r *BareRelay) Run(ctx context.Context) error {
	err := r.run(ctx)
	if ctx.Err() != nil {
		return nil // as it should
	}
	return fmt.Errorf("bare relay: %w", err)
}

func (r *BareRelay) run(ctx context.Context) (err error) {
	for _, conn := range []**pgx.Conn{&r.reader, &r.writer} {
		if *conn, err = pgx.Connect(ctx, r.DatabaseURL); err != nil {
			return fmt.Errorf("connect to Postgres: %w", err)
		}
		defer (*conn).Close(context.WithoutCancel(ctx))
	}
	if err := r.reader.QueryRow(ctx, `select source_id::text from `+r.table("meta")).Scan(&r.source); err != nil {
		return fmt.Errorf("read the source id: %w", err)
	}
	if r.nc, err = mesh.Connect(r.NATSURL); err != nil {
		return err
	}
	defer r.nc.Close()
	work, ctx := errgroup.WithContext(ctx)
	failed := make(chan error, 1)
	fail := func(err error) {
		select {
		case failed <- err:
		default:
		}
	}
	work.Go(func() error {
		select {
		case err := <-failed:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	update, publish, err := r.prepare(ctx, fail)
	if err != nil {
		return errors.Join(err, ctx.Err())
	}
	work.Go(func() error { return update(ctx) })
	read := r.readAll
	if r.way == bareListens {
		if err := r.listen(ctx); err != nil {
			return err
		}
		read = r.readNotified
	}
	work.Go(func() error { return read(ctx, publish) })
	fmt.Fprintln(r.Output, bareReady)
	return work.Wait()
}

// prepare returns the two loops beside the reading.
func (r *BareRelay) prepare(ctx context.Context, fail func(error)) (update func(context.Context) error, publish publishRows, err error) {
	r.acked, r.query = make(chan []published, bareReads), r.schema.SQL(bareRows)
	update = r.markAll
	if r.settles() {
		update = r.settleAll
	}
	switch r.way {
	case bareMarks, bareSettles, bareListens:
		publish, err = r.singly(fail)
	case bareBatches:
		publish, err = r.inBatches(fail)
	default:
		err = fmt.Errorf("there is no way %q", r.way)
	}
	return update, publish, err
}

func (r *BareRelay) settles() bool { return r.way == bareSettles || r.way == bareListens }

type publishRows func(ctx context.Context, seqs []int64, messages []*nats.Msg) error

// singly publishes message after message. Their acks come in their order, as a server with one stream's leader sends them.
func (r *BareRelay) singly(fail func(error)) (publishRows, error) {
	room := make(chan struct{}, maxInFlight)
	sent := make(chan []published, bareReads)
	var open []published
	acks := 0
	last := uint64(0) // message that was acked
	js, err := jetstream.New(r.nc, jetstream.WithPublishAsyncMaxPending(maxInFlight+1),
		jetstream.WithPublishAsyncAckHandler(func(_ jetstream.JetStream, _ *nats.Msg, ack *jetstream.PubAck) {
			<-room
			if ack.Sequence <= last {
				fail(fmt.Errorf("message %d was acked after %d", ack.Sequence, last))
				return
			}
			last = ack.Sequence
			if r.settles() {
				return
			}
			if acks == len(open) {
				open, acks = <-sent, 0
			}
			open[acks].streamSeq = ack.Sequence
			if acks++; acks == len(open) {
				r.acked <- open
			}
		}),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { fail(fmt.Errorf("publish: %w", err)) }))
	if err != nil {
		return nil, fmt.Errorf("open JetStream: %w", err)
	}
	return func(ctx context.Context, seqs []int64, messages []*nats.Msg) error {
		if !r.settles() {
			sent <- rowsOf(seqs)
		}
		for _, msg := range messages {
			select {
			case room <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			if _, err := js.PublishMsgAsync(msg); err != nil {
				return err
			}
		}
		return nil
	}, nil
}

// inBatches publishes each read as an atomic batch. Their acks come in their order.
func (r *BareRelay) inBatches(fail func(error)) (publishRows, error) {
	inbox := r.nc.NewInbox()
	sent := make(chan []published, rawBatchesAtOnce)
	_, err := r.nc.Subscribe(inbox+".*", func(msg *nats.Msg) {
		last, err := batchAck(msg)
		if err != nil {
			fail(err)
			return
		}
		rows := <-sent
		for i := range rows {
			rows[i].streamSeq = last - uint64(len(rows)-1-i)
		}
		r.acked <- rows
	})
	if err != nil {
		return nil, fmt.Errorf("subscribe to acks: %w", err)
	}
	return func(ctx context.Context, seqs []int64, messages []*nats.Msg) error {
		markBatch(messages)
		messages[len(messages)-1].Reply = fmt.Sprintf("%s.%d", inbox, len(messages))
		select {
		case sent <- rowsOf(seqs): // as many as may be on their way
		case <-ctx.Done():
			return ctx.Err()
		}
		for _, msg := range messages {
			if err := r.nc.PublishMsg(msg); err != nil {
				return err
			}
		}
		return nil
	}, nil
}

func rowsOf(seqs []int64) []published {
	rows := make([]published, len(seqs))
	for i, seq := range seqs {
		rows[i].seq = seq
	}
	return rows
}

func (r *BareRelay) table(name string) string {
	return pgx.Identifier{string(r.schema), name}.Sanitize()
}
