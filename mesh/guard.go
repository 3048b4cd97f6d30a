package mesh

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// guarded runs a request to a subject, which may end in ".>". When the server denies it, the error is
// a [*PermissionError], at once.
func guarded[T any](ctx context.Context, nc *nats.Conn, d *denials, subject string, do func(context.Context) (T, error)) (T, error) {
	var none T
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer d.watch(&denialWatch{heed: func(e *PermissionError) bool {
		if e.about(subject) {
			cancel(e)
			return true
		}
		return false
	}})()
	if err := d.answersDenied(nc); err != nil {
		return none, err
	}
	v, err := do(ctx)
	if err == nil {
		return v, nil
	}
	if denied := (*PermissionError)(nil); errors.As(context.Cause(ctx), &denied) {
		return none, denied
	}
	if errors.Is(err, nats.ErrTimeout) || errors.Is(err, context.DeadlineExceeded) {
		// For a connection whose error handler was replaced.
		if denied := deniedBy(nc, nc.LastError()); denied != nil && denied.about(subject) {
			return none, denied
		}
	}
	return v, err
}

// requestTimeout ends requests whose context has no deadline. The client does so for most, not for all of them, and a server that
// dies with a request never answers.
const requestTimeout = 5 * time.Second

func inTime(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, requestTimeout)
}

// request is a request outside of the client's JetStream interface.
func (m *Mesh) request(ctx context.Context, subject string, data []byte) (*nats.Msg, error) {
	ctx, cancel := inTime(ctx)
	defer cancel()
	return guarded(ctx, m.nc, m.denials, subject, func(ctx context.Context) (*nats.Msg, error) {
		return m.nc.RequestWithContext(ctx, subject, data)
	})
}

const jsAPI = jetstream.DefaultAPIPrefix

// A guardedJS is the client's JetStream interface whose requests end at once when they are denied.
// Methods not overridden here are unused, or learn of denials in another way.
type guardedJS struct {
	jetstream.JetStream
	d *denials
}

func newGuardedJS(nc *nats.Conn, d *denials, opts ...jetstream.JetStreamOpt) (jetstream.JetStream, error) {
	js, err := jetstream.New(nc, append(opts, jetstream.WithPublishAsyncTimeout(decideTimeout))...)
	if err != nil {
		return nil, err
	}
	return guardedJS{js, d}, nil
}

func guardedBy[T any](ctx context.Context, g guardedJS, subject string, do func(context.Context) (T, error)) (T, error) {
	return guarded(ctx, g.Conn(), g.d, subject, do)
}

func (g guardedJS) AccountInfo(ctx context.Context) (*jetstream.AccountInfo, error) {
	return guardedBy(ctx, g, jsAPI+"INFO", g.JetStream.AccountInfo)
}

func (g guardedJS) PublishMsg(ctx context.Context, msg *nats.Msg, opts ...jetstream.PublishOpt) (*jetstream.PubAck, error) {
	return guardedBy(ctx, g, msg.Subject, func(ctx context.Context) (*jetstream.PubAck, error) {
		return g.JetStream.PublishMsg(ctx, msg, opts...)
	})
}

func (g guardedJS) Stream(ctx context.Context, name string) (jetstream.Stream, error) {
	s, err := guardedBy(ctx, g, jsAPI+"STREAM.INFO."+name, func(ctx context.Context) (jetstream.Stream, error) {
		return g.JetStream.Stream(ctx, name)
	})
	return g.stream(s, name, err)
}

func (g guardedJS) CreateStream(ctx context.Context, cfg jetstream.StreamConfig) (jetstream.Stream, error) {
	s, err := guardedBy(ctx, g, jsAPI+"STREAM.CREATE."+cfg.Name, func(ctx context.Context) (jetstream.Stream, error) {
		return g.JetStream.CreateStream(ctx, cfg)
	})
	return g.stream(s, cfg.Name, err)
}

func (g guardedJS) stream(s jetstream.Stream, name string, err error) (jetstream.Stream, error) {
	if err != nil {
		return nil, err
	}
	return &guardedStream{s, g, name}, nil
}

func (g guardedJS) Consumer(ctx context.Context, stream, name string) (jetstream.Consumer, error) {
	return g.consumer(ctx, stream, jsAPI+"CONSUMER.INFO."+stream+"."+name, func(ctx context.Context) (jetstream.Consumer, error) {
		return g.JetStream.Consumer(ctx, stream, name)
	})
}

func (g guardedJS) CreateOrUpdateConsumer(ctx context.Context, stream string, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	return g.consumer(ctx, stream, (&guardedStream{name: stream}).creates(cfg), func(ctx context.Context) (jetstream.Consumer, error) {
		return withinAckLimit(ctx, cfg, func(ctx context.Context, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
			return g.JetStream.CreateOrUpdateConsumer(ctx, stream, cfg)
		})
	})
}

func (g guardedJS) OrderedConsumer(ctx context.Context, stream string, cfg jetstream.OrderedConsumerConfig) (jetstream.Consumer, error) {
	return g.consumer(ctx, stream, jsAPI+"CONSUMER.CREATE."+stream+".>", func(ctx context.Context) (jetstream.Consumer, error) {
		return g.JetStream.OrderedConsumer(ctx, stream, cfg)
	})
}

func (g guardedJS) DeleteConsumer(ctx context.Context, stream, name string) error {
	_, err := guardedBy(ctx, g, jsAPI+"CONSUMER.DELETE."+stream+"."+name, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, g.JetStream.DeleteConsumer(ctx, stream, name)
	})
	return err
}

func (g guardedJS) consumer(ctx context.Context, stream, subject string, get func(context.Context) (jetstream.Consumer, error)) (jetstream.Consumer, error) {
	c, err := guardedBy(ctx, g, subject, get)
	if err != nil {
		return nil, err
	}
	return &guardedConsumer{c, g, stream}, nil
}

type guardedStream struct {
	jetstream.Stream
	g    guardedJS
	name string
}

func (s *guardedStream) Info(ctx context.Context, opts ...jetstream.StreamInfoOpt) (*jetstream.StreamInfo, error) {
	return guardedBy(ctx, s.g, jsAPI+"STREAM.INFO."+s.name, func(ctx context.Context) (*jetstream.StreamInfo, error) {
		return s.Stream.Info(ctx, opts...)
	})
}

func (s *guardedStream) GetMsg(ctx context.Context, seq uint64, opts ...jetstream.GetMsgOpt) (*jetstream.RawStreamMsg, error) {
	return guardedBy(ctx, s.g, jsAPI+"STREAM.MSG.GET."+s.name, func(ctx context.Context) (*jetstream.RawStreamMsg, error) {
		return s.Stream.GetMsg(ctx, seq, opts...)
	})
}

func (s *guardedStream) GetLastMsgForSubject(ctx context.Context, subject string) (*jetstream.RawStreamMsg, error) {
	return guardedBy(ctx, s.g, jsAPI+"STREAM.MSG.GET."+s.name, func(ctx context.Context) (*jetstream.RawStreamMsg, error) {
		return s.Stream.GetLastMsgForSubject(ctx, subject)
	})
}

func (s *guardedStream) do(ctx context.Context, subject string, do func(context.Context) error) error {
	_, err := guardedBy(ctx, s.g, subject, func(ctx context.Context) (struct{}, error) { return struct{}{}, do(ctx) })
	return err
}

func (s *guardedStream) DeleteMsg(ctx context.Context, seq uint64) error {
	return s.do(ctx, jsAPI+"STREAM.MSG.DELETE."+s.name, func(ctx context.Context) error { return s.Stream.DeleteMsg(ctx, seq) })
}

func (s *guardedStream) Purge(ctx context.Context, opts ...jetstream.StreamPurgeOpt) error {
	return s.do(ctx, jsAPI+"STREAM.PURGE."+s.name, func(ctx context.Context) error { return s.Stream.Purge(ctx, opts...) })
}

func (s *guardedStream) DeleteConsumer(ctx context.Context, name string) error {
	return s.do(ctx, jsAPI+"CONSUMER.DELETE."+s.name+"."+name, func(ctx context.Context) error { return s.Stream.DeleteConsumer(ctx, name) })
}

func (s *guardedStream) Consumer(ctx context.Context, name string) (jetstream.Consumer, error) {
	return s.g.consumer(ctx, s.name, jsAPI+"CONSUMER.INFO."+s.name+"."+name, func(ctx context.Context) (jetstream.Consumer, error) {
		return s.Stream.Consumer(ctx, name)
	})
}

func (s *guardedStream) CreateConsumer(ctx context.Context, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	return s.g.consumer(ctx, s.name, s.creates(cfg), func(ctx context.Context) (jetstream.Consumer, error) {
		return withinAckLimit(ctx, cfg, s.Stream.CreateConsumer)
	})
}

func (s *guardedStream) CreateOrUpdateConsumer(ctx context.Context, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	return s.g.consumer(ctx, s.name, s.creates(cfg), func(ctx context.Context) (jetstream.Consumer, error) {
		return withinAckLimit(ctx, cfg, s.Stream.CreateOrUpdateConsumer)
	})
}

// creates is where a consumer is asked for: with its name, if it has one, and its filter, if that is single.
func (s *guardedStream) creates(cfg jetstream.ConsumerConfig) string {
	subject := jsAPI + "CONSUMER.CREATE." + s.name + "."
	switch {
	case cfg.Name == "" && cfg.Durable == "":
		return subject + ">"
	case cfg.Name != "":
		subject += cfg.Name
	default:
		subject += cfg.Durable
	}
	if cfg.FilterSubject != "" {
		subject += "." + cfg.FilterSubject
	}
	return subject
}

func (s *guardedStream) OrderedConsumer(ctx context.Context, cfg jetstream.OrderedConsumerConfig) (jetstream.Consumer, error) {
	return s.g.consumer(ctx, s.name, jsAPI+"CONSUMER.CREATE."+s.name+".>", func(ctx context.Context) (jetstream.Consumer, error) {
		return s.Stream.OrderedConsumer(ctx, cfg)
	})
}

type guardedConsumer struct {
	jetstream.Consumer
	g      guardedJS
	stream string
}

func (c *guardedConsumer) Info(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	ctx, cancel := inTime(ctx) // an ordered consumer waits for ever
	defer cancel()
	return guardedBy(ctx, c.g, jsAPI+"CONSUMER.INFO."+c.stream+".>", c.Consumer.Info)
}

// Messages ends with the denial when the server denies its requests.
func (c *guardedConsumer) Messages(opts ...jetstream.PullMessagesOpt) (jetstream.MessagesContext, error) {
	it, err := c.Consumer.Messages(opts...)
	if err != nil {
		return nil, err
	}
	g := &guardedMessages{MessagesContext: it}
	pulls := jsAPI + "CONSUMER.MSG.NEXT." + c.stream + "." + c.CachedInfo().Name
	g.unwatch = c.g.d.watch(&denialWatch{heed: func(e *PermissionError) bool {
		if !e.about(pulls) {
			return false
		}
		g.denied.Store(e)
		it.Stop()
		return true
	}})
	return g, nil
}

type guardedMessages struct {
	jetstream.MessagesContext
	denied  atomic.Pointer[PermissionError]
	unwatch func()
}

func (g *guardedMessages) Next(opts ...jetstream.NextOpt) (jetstream.Msg, error) {
	msg, err := g.MessagesContext.Next(opts...)
	if denied := g.denied.Load(); err != nil && denied != nil {
		return nil, denied
	}
	return msg, err
}

func (g *guardedMessages) Stop() {
	g.unwatch()
	g.MessagesContext.Stop()
}
