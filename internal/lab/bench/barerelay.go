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
	bareMarks   = "marks"   // mark the row as dispatching when JetStream acks its message
	bareBatches = "batches" // like bareMarks, but publish in atomic batches
	bareSettles = "settles" // skip the mark and settle the row from its outcome: one update per event
	bareListens = "listens" // like bareSettles, but wait for notifications of new rows

	bareReady      = "jetmesh bare-relay: ready"
	bareReadSize   = 1000 // rows per read, and messages per atomic batch
	maxQueuedReads = 1024 // batches that may wait for their update
)

// A BareRelay is a minimal relay that runs in a child process: it reads rows in seq order, publishes them and updates
// them. It has no lease, misses rows that commit late, never retries and stops at the first error. Comparing it with
// the real relay shows what the mesh's guarantees cost.
type BareRelay struct {
	DatabaseURL, NATSURL string
	Output               io.Writer // receives a line when the relay is ready

	mode   string
	schema outbox.Schema
	names  mesh.Names
	nc     *nats.Conn
	source string // the outbox's source id
	reader *pgx.Conn
	writer *pgx.Conn
	acked  chan []publishedRow

	query    string // SQL that reads the next rows
	seqs     [bareReadSize]int64
	messages [bareReadSize]*nats.Msg
}

// A publishedRow links a row to its message in the stream.
type publishedRow struct {
	seq       int64
	streamSeq uint64
}

// Flags returns the flags of `jetmesh bare-relay`, and the value of its --cpu-profile flag.
func (r *BareRelay) Flags() (flags *flag.FlagSet, profile *string) {
	flags = flag.NewFlagSet("bare-relay", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // Parse returns the error
	flags.StringVar(&r.mode, "way", "", "marks, batches, settles or listens")
	flags.Func("schema", "of the outbox", func(s string) error { r.schema = outbox.Schema(s); return nil })
	flags.Func("prefix", "of the mesh", func(s string) (err error) { r.names, err = mesh.NewNames(s); return err })
	return flags, flags.String("cpu-profile", "", "file to write a profile to")
}

// Run publishes and updates the outbox's rows until ctx ends.
func (r *BareRelay) Run(ctx context.Context) error {
	err := r.run(ctx)
	if ctx.Err() != nil {
		return nil // a normal shutdown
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
	if r.mode == bareListens {
		if err := r.listen(ctx); err != nil {
			return err
		}
		read = r.readNotified
	}
	work.Go(func() error { return read(ctx, publish) })
	fmt.Fprintln(r.Output, bareReady)
	return work.Wait()
}

// prepare returns the update loop and the publish function for the relay's mode.
func (r *BareRelay) prepare(ctx context.Context, fail func(error)) (update func(context.Context) error, publish publishRows, err error) {
	r.acked = make(chan []publishedRow, maxQueuedReads)
	r.query = r.schema.SQL(bareRows)
	update = r.markAll
	if r.settles() {
		update = r.settleAll
	}
	switch r.mode {
	case bareMarks, bareSettles, bareListens:
		publish, err = r.singlePublisher(fail)
	case bareBatches:
		publish, err = r.batchPublisher(fail)
	default:
		err = fmt.Errorf("there is no way %q", r.mode)
	}
	return update, publish, err
}

func (r *BareRelay) settles() bool { return r.mode == bareSettles || r.mode == bareListens }

type publishRows func(ctx context.Context, seqs []int64, messages []*nats.Msg) error

// singlePublisher returns a function that publishes each message asynchronously. It requires acks in publish order,
// which a single stream leader provides.
func (r *BareRelay) singlePublisher(fail func(error)) (publishRows, error) {
	room := make(chan struct{}, maxInFlight)
	sent := make(chan []publishedRow, maxQueuedReads)
	var open []publishedRow
	acks := 0
	last := uint64(0) // stream sequence of the latest ack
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
				open = <-sent
				acks = 0
			}
			open[acks].streamSeq = ack.Sequence
			acks++
			if acks == len(open) {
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

// batchPublisher returns a function that publishes its rows as one atomic batch. It requires acks in publish order.
func (r *BareRelay) batchPublisher(fail func(error)) (publishRows, error) {
	inbox := r.nc.NewInbox()
	sent := make(chan []publishedRow, maxBatchesInFlight)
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
		case sent <- rowsOf(seqs): // blocks while too many batches are in flight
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

func rowsOf(seqs []int64) []publishedRow {
	rows := make([]publishedRow, len(seqs))
	for i, seq := range seqs {
		rows[i].seq = seq
	}
	return rows
}

func (r *BareRelay) table(name string) string {
	return pgx.Identifier{string(r.schema), name}.Sanitize()
}
