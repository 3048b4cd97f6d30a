package bench

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// markAll marks acked rows as dispatching, one update per read batch, with asynchronous commits.
func (r *BareRelay) markAll(ctx context.Context) error {
	if _, err := r.writer.Exec(ctx, "set synchronous_commit = off"); err != nil {
		return fmt.Errorf("mark rows: %w", err)
	}
	update := `update ` + r.table("outbox") + ` o set status = 'dispatching', stream_seq = u.stream_seq, published_at = now(), updated_at = now()
		from unnest($1::bigint[], $2::bigint[]) as u (seq, stream_seq) where o.seq = u.seq and o.status = 'pending'`
	for {
		var rows []publishedRow
		select {
		case rows = <-r.acked:
		case <-ctx.Done():
			return ctx.Err()
		}
		seqs, streamSeqs := make([]int64, len(rows)), make([]int64, len(rows))
		for i, row := range rows {
			seqs[i] = row.seq
			streamSeqs[i] = int64(row.streamSeq)
		}
		if _, err := r.writer.Exec(ctx, update, seqs, streamSeqs); err != nil {
			return fmt.Errorf("mark rows: %w", err)
		}
	}
}

// settleAll consumes outcome messages, settles the rows of several messages in one update, and then acks the messages.
func (r *BareRelay) settleAll(ctx context.Context) error {
	const atOnce = 8 // outcome messages per update
	js, err := jetstream.New(r.nc)
	if err != nil {
		return fmt.Errorf("open JetStream: %w", err)
	}
	durable, err := js.CreateConsumer(ctx, r.names.OutcomesStream(), jetstream.ConsumerConfig{
		Durable: r.names.OutcomesDurable(r.source), FilterSubject: r.names.OutcomeSubject(r.source), AckPolicy: jetstream.AckExplicitPolicy,
	})
	if err != nil {
		return fmt.Errorf("create durable: %w", err)
	}
	arrived := make(chan jetstream.Msg, 256)
	cc, err := durable.Consume(func(msg jetstream.Msg) {
		select {
		case arrived <- msg:
		case <-ctx.Done():
		}
	}, jetstream.PullMaxMessages(128), jetstream.PullExpiry(5*time.Second), jetstream.PullHeartbeat(time.Second))
	if err != nil {
		return fmt.Errorf("consume outcomes: %w", err)
	}
	defer func() { cc.Stop(); <-cc.Closed() }()
	update := `update ` + r.table("outbox") + ` set status = 'dispatched', settled_at = now(), updated_at = now() where id = any($1::uuid[]) and status = 'pending'`
	for {
		var got []jetstream.Msg
		select {
		case first := <-arrived:
			got = append(got, first)
		case <-ctx.Done():
			return ctx.Err()
		}
		for more := true; more && len(got) < atOnce; {
			select {
			case msg := <-arrived:
				got = append(got, msg)
			default:
				more = false
			}
		}
		var ids []string
		for _, msg := range got {
			ids = append(ids, strings.Split(string(msg.Data()), "\n")...)
		}
		if _, err := r.writer.Exec(ctx, update, ids); err != nil {
			return fmt.Errorf("settle rows: %w", err)
		}
		for _, msg := range got {
			if err := msg.Ack(); err != nil {
				return fmt.Errorf("ack outcomes: %w", err)
			}
		}
	}
}
