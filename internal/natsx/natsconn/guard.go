package natsconn

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const jsAPI = jetstream.DefaultAPIPrefix

// A JS wraps the client's JetStream interface. Its requests fail at once when the server denies them, and after
// [RequestTimeout] when they get no response. Its lookups of streams and consumers accept only the leader's answer. The
// methods that it does not override are unused or have their own timeouts.
type JS struct {
	jetstream.JetStream
	domain  string
	denials *denials
	asError func(*Denial) error
	link    linkState

	replicated sync.Map // whether a stream had several replicas when it was last opened, by name
}

// New returns a JS for nc and a JetStream domain, which may be "". asError converts a denial to an error, which must
// wrap [nats.ErrPermissionViolation].
func New(nc *nats.Conn, domain string, asError func(*Denial) error) (_ *JS, err error) {
	g := &JS{domain: domain, denials: denialsOf(nc), asError: asError}
	opts := []jetstream.JetStreamOpt{jetstream.WithDefaultTimeout(RequestTimeout), jetstream.WithPublishAsyncTimeout(batchTimeout)}
	if domain == "" {
		g.JetStream, err = jetstream.New(nc, opts...)
	} else {
		g.JetStream, err = jetstream.NewWithDomain(nc, domain, opts...)
	}
	return g, err
}

// Of returns the *JS behind the interface that mesh.Mesh.JetStream returns.
func Of(js jetstream.JetStream) *JS { return js.(*JS) }

// UntilDenied returns a context that is canceled when the server denies one of the subjects. The permission error is
// the context's cause.
func (g *JS) UntilDenied(ctx context.Context, subjects ...string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	unwatch := g.OnDenied(func(d *Denial) bool {
		ours := slices.ContainsFunc(subjects, d.Affects)
		if ours {
			cancel(g.asError(d))
		}
		return ours
	})
	return ctx, func() { unwatch(); cancel(nil) }
}

func (g *JS) AccountInfo(ctx context.Context) (*jetstream.AccountInfo, error) {
	return callUntilDenied(ctx, g, jsAPI+"INFO", g.JetStream.AccountInfo)
}

func (g *JS) PublishMsg(ctx context.Context, msg *nats.Msg, opts ...jetstream.PublishOpt) (*jetstream.PubAck, error) {
	if err := g.checkMsg(ctx, msg); err != nil {
		return nil, err
	}
	return callUntilDenied(ctx, g, msg.Subject, func(ctx context.Context) (*jetstream.PubAck, error) {
		return g.JetStream.PublishMsg(ctx, g.routed(msg), opts...)
	})
}

func (g *JS) Publish(ctx context.Context, subject string, data []byte, opts ...jetstream.PublishOpt) (*jetstream.PubAck, error) {
	return g.PublishMsg(ctx, &nats.Msg{Subject: subject, Data: data}, opts...)
}

func (g *JS) Stream(ctx context.Context, name string) (jetstream.Stream, error) {
	s, err := askLeader(ctx, g, jsAPI+"STREAM.INFO."+name, func(ctx context.Context) (jetstream.Stream, error) {
		s, err := g.JetStream.Stream(ctx, name)
		if err != nil {
			return nil, g.confirmNoStream(ctx, name, err)
		}
		return s, checkStream(s.CachedInfo())
	})
	return g.guardStream(s, name, err)
}

func (g *JS) CreateStream(ctx context.Context, cfg jetstream.StreamConfig) (jetstream.Stream, error) {
	s, err := callUntilDenied(ctx, g, jsAPI+"STREAM.CREATE."+cfg.Name, func(ctx context.Context) (jetstream.Stream, error) {
		return g.JetStream.CreateStream(ctx, cfg)
	})
	return g.guardStream(s, cfg.Name, err)
}

func (g *JS) UpdateStream(ctx context.Context, cfg jetstream.StreamConfig) (jetstream.Stream, error) {
	s, err := callUntilDenied(ctx, g, jsAPI+"STREAM.UPDATE."+cfg.Name, func(ctx context.Context) (jetstream.Stream, error) {
		return g.JetStream.UpdateStream(ctx, cfg)
	})
	return g.guardStream(s, cfg.Name, err)
}

func (g *JS) guardStream(s jetstream.Stream, name string, err error) (jetstream.Stream, error) {
	if err != nil {
		return nil, err
	}
	g.replicated.Store(name, s.CachedInfo().Config.Replicas > 1)
	guarded := &guardedStream{Stream: s, g: g, name: name}
	guarded.info.Store(s.CachedInfo())
	return guarded, nil
}

func (g *JS) Consumer(ctx context.Context, stream, name string) (jetstream.Consumer, error) {
	return g.guardConsumer(ctx, stream, jsAPI+"CONSUMER.INFO."+stream+"."+name, func(ctx context.Context) (jetstream.Consumer, error) {
		c, err := g.JetStream.Consumer(ctx, stream, name)
		if err != nil {
			return nil, g.confirmNoConsumer(ctx, stream, name, err)
		}
		return c, g.checkConsumer(c.CachedInfo())
	})
}

func (g *JS) CreateOrUpdateConsumer(ctx context.Context, stream string, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	return g.guardConsumer(ctx, stream, (&guardedStream{name: stream}).createSubject(cfg), func(ctx context.Context) (jetstream.Consumer, error) {
		return PutWithinAckLimit(ctx, cfg, func(ctx context.Context, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
			c, err := g.JetStream.CreateOrUpdateConsumer(ctx, stream, cfg)
			return c, g.confirmNoStream(ctx, stream, err)
		})
	})
}

func (g *JS) UpdateConsumer(ctx context.Context, stream string, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	return g.guardConsumer(ctx, stream, (&guardedStream{name: stream}).createSubject(cfg), func(ctx context.Context) (jetstream.Consumer, error) {
		return g.JetStream.UpdateConsumer(ctx, stream, cfg)
	})
}

func (g *JS) PauseConsumer(ctx context.Context, stream, name string, until time.Time) (*jetstream.ConsumerPauseResponse, error) {
	return callUntilDenied(ctx, g, jsAPI+"CONSUMER.PAUSE."+stream+"."+name, func(ctx context.Context) (*jetstream.ConsumerPauseResponse, error) {
		return g.JetStream.PauseConsumer(ctx, stream, name, until)
	})
}

func (g *JS) ResumeConsumer(ctx context.Context, stream, name string) (*jetstream.ConsumerPauseResponse, error) {
	return callUntilDenied(ctx, g, jsAPI+"CONSUMER.PAUSE."+stream+"."+name, func(ctx context.Context) (*jetstream.ConsumerPauseResponse, error) {
		return g.JetStream.ResumeConsumer(ctx, stream, name)
	})
}

func (g *JS) OrderedConsumer(ctx context.Context, stream string, cfg jetstream.OrderedConsumerConfig) (jetstream.Consumer, error) {
	return g.guardConsumer(ctx, stream, jsAPI+"CONSUMER.CREATE."+stream+".>", func(ctx context.Context) (jetstream.Consumer, error) {
		return g.JetStream.OrderedConsumer(ctx, stream, cfg)
	})
}

func (g *JS) DeleteConsumer(ctx context.Context, stream, name string) error {
	_, err := callUntilDenied(ctx, g, jsAPI+"CONSUMER.DELETE."+stream+"."+name, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, g.JetStream.DeleteConsumer(ctx, stream, name)
	})
	return err
}

func (g *JS) guardConsumer(ctx context.Context, stream, subject string, get func(context.Context) (jetstream.Consumer, error)) (jetstream.Consumer, error) {
	c, err := askLeader(ctx, g, subject, get)
	if err != nil {
		return nil, err
	}
	return &guardedConsumer{c, g, stream}, nil
}

type guardedStream struct {
	jetstream.Stream
	g    *JS
	name string
	info atomic.Pointer[jetstream.StreamInfo] // the client would also cache a follower's answer
}

func (s *guardedStream) CachedInfo() *jetstream.StreamInfo { return s.info.Load() }

func (s *guardedStream) Info(ctx context.Context, opts ...jetstream.StreamInfoOpt) (*jetstream.StreamInfo, error) {
	return askLeader(ctx, s.g, jsAPI+"STREAM.INFO."+s.name, func(ctx context.Context) (*jetstream.StreamInfo, error) {
		info, err := s.Stream.Info(ctx, opts...)
		if err != nil {
			return nil, s.g.confirmNoStream(ctx, s.name, err)
		}
		if err := checkStream(info); err != nil {
			return nil, err
		}
		cached := *info
		cached.State.Subjects = nil
		s.info.Store(&cached)
		return info, nil
	})
}

func (s *guardedStream) GetLastMsgForSubject(ctx context.Context, subject string) (*jetstream.RawStreamMsg, error) {
	return callUntilDenied(ctx, s.g, jsAPI+"STREAM.MSG.GET."+s.name, func(ctx context.Context) (*jetstream.RawStreamMsg, error) {
		return s.Stream.GetLastMsgForSubject(ctx, subject)
	})
}

func (s *guardedStream) do(ctx context.Context, subject string, do func(context.Context) error) error {
	_, err := callUntilDenied(ctx, s.g, subject, func(ctx context.Context) (struct{}, error) { return struct{}{}, do(ctx) })
	return err
}

func (s *guardedStream) DeleteMsg(ctx context.Context, seq uint64) error {
	return s.do(ctx, jsAPI+"STREAM.MSG.DELETE."+s.name, func(ctx context.Context) error { return s.Stream.DeleteMsg(ctx, seq) })
}

func (s *guardedStream) SecureDeleteMsg(ctx context.Context, seq uint64) error {
	return s.do(ctx, jsAPI+"STREAM.MSG.DELETE."+s.name, func(ctx context.Context) error { return s.Stream.SecureDeleteMsg(ctx, seq) })
}

func (s *guardedStream) Purge(ctx context.Context, opts ...jetstream.StreamPurgeOpt) error {
	_, err := callUntilDeniedOrTimeout(ctx, s.g, jsAPI+"STREAM.PURGE."+s.name, purgeTimeoutFor(ctx), func(ctx context.Context) (struct{}, error) {
		return struct{}{}, s.Stream.Purge(ctx, opts...)
	})
	return err
}

func (s *guardedStream) DeleteConsumer(ctx context.Context, name string) error {
	return s.do(ctx, jsAPI+"CONSUMER.DELETE."+s.name+"."+name, func(ctx context.Context) error { return s.Stream.DeleteConsumer(ctx, name) })
}

func (s *guardedStream) Consumer(ctx context.Context, name string) (jetstream.Consumer, error) {
	return s.g.Consumer(ctx, s.name, name)
}

func (s *guardedStream) CreateConsumer(ctx context.Context, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	return s.g.guardConsumer(ctx, s.name, s.createSubject(cfg), func(ctx context.Context) (jetstream.Consumer, error) {
		c, err := PutWithinAckLimit(ctx, cfg, s.Stream.CreateConsumer)
		return c, s.g.confirmNoStream(ctx, s.name, err)
	})
}

func (s *guardedStream) CreateOrUpdateConsumer(ctx context.Context, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	return s.g.CreateOrUpdateConsumer(ctx, s.name, cfg)
}

func (s *guardedStream) UpdateConsumer(ctx context.Context, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	return s.g.UpdateConsumer(ctx, s.name, cfg)
}

// createSubject returns the API subject that creates the consumer. The subject includes the consumer's name, if any,
// and its filter, if it has exactly one.
func (s *guardedStream) createSubject(cfg jetstream.ConsumerConfig) string {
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
	return s.g.guardConsumer(ctx, s.name, jsAPI+"CONSUMER.CREATE."+s.name+".>", func(ctx context.Context) (jetstream.Consumer, error) {
		return s.Stream.OrderedConsumer(ctx, cfg)
	})
}

type guardedConsumer struct {
	jetstream.Consumer
	g      *JS
	stream string
}

func (c *guardedConsumer) Info(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	return askLeader(ctx, c.g, jsAPI+"CONSUMER.INFO."+c.stream+".>", func(ctx context.Context) (*jetstream.ConsumerInfo, error) {
		info, err := c.Consumer.Info(ctx)
		if err == nil {
			return info, c.g.checkConsumer(info)
		}
		if known := c.CachedInfo(); known != nil { // an ordered consumer may have none
			err = c.g.confirmNoConsumer(ctx, c.stream, known.Name, err)
		}
		return nil, err
	})
}

// Messages returns an iterator that stops with a permission error when the server denies its pull requests.
func (c *guardedConsumer) Messages(opts ...jetstream.PullMessagesOpt) (jetstream.MessagesContext, error) {
	it, err := c.Consumer.Messages(opts...)
	if err != nil {
		return nil, err
	}
	g := &guardedMessages{MessagesContext: it}
	pulls := jsAPI + "CONSUMER.MSG.NEXT." + c.stream + "." + c.CachedInfo().Name
	g.unwatch = c.g.OnDenied(func(e *Denial) bool {
		if !e.Affects(pulls) {
			return false
		}
		g.denied.Store(new(c.g.asError(e)))
		it.Stop()
		return true
	})
	return g, nil
}

type guardedMessages struct {
	jetstream.MessagesContext
	denied  atomic.Pointer[error]
	unwatch func()
}

func (g *guardedMessages) Next(opts ...jetstream.NextOpt) (jetstream.Msg, error) {
	msg, err := g.MessagesContext.Next(opts...)
	if denied := g.denied.Load(); err != nil && denied != nil {
		return nil, *denied
	}
	return msg, err
}

func (g *guardedMessages) Stop() {
	g.unwatch()
	g.MessagesContext.Stop()
}
