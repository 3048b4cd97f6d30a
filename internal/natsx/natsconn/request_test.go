//go:build full

package natsconn_test

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/natsconn"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(m.Run))
}

func TestRequestsEndBeforeALongContextWhenTheServerIsSilent(t *testing.T) {
	server := natstest.Child(t)
	nc, err := nats.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := natsconn.New(nc, "", func(*natsconn.Denial) error { return nats.ErrPermissionViolation })
	if err != nil {
		t.Fatal(err)
	}
	streamConfig, consumerConfig := jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}, jetstream.ConsumerConfig{Durable: "c"}
	s, err := js.CreateStream(t.Context(), streamConfig)
	if err != nil {
		t.Fatal(err)
	}
	c, err := s.CreateConsumer(t.Context(), consumerConfig)
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Pause(); errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this system cannot freeze a process")
	} else if err != nil {
		t.Fatal(err)
	}
	defer server.Resume()

	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
	defer cancel()
	errorOf := func(_ any, err error) error { return err }
	var requests sync.WaitGroup
	for name, request := range map[string]func() error{
		"AccountInfo":    func() error { return errorOf(js.AccountInfo(ctx)) },
		"Request":        func() error { return errorOf(js.Request(ctx, "s", nil)) },
		"Publish":        func() error { return errorOf(js.Publish(ctx, "s", nil)) },
		"Stream":         func() error { return errorOf(js.Stream(ctx, "S")) },
		"CreateStream":   func() error { return errorOf(js.CreateStream(ctx, streamConfig)) },
		"UpdateStream":   func() error { return errorOf(js.UpdateStream(ctx, streamConfig)) },
		"Consumer":       func() error { return errorOf(js.Consumer(ctx, "S", "c")) },
		"UpdateConsumer": func() error { return errorOf(js.UpdateConsumer(ctx, "S", consumerConfig)) },
		"PauseConsumer":  func() error { return errorOf(js.PauseConsumer(ctx, "S", "c", time.Now())) },
		"ResumeConsumer": func() error { return errorOf(js.ResumeConsumer(ctx, "S", "c")) },
		"DeleteConsumer": func() error { return js.DeleteConsumer(ctx, "S", "c") },
		"PublishAll": func() error {
			_, errs := js.PublishAll(ctx, nats.NewMsg("s"), nats.NewMsg("s"))
			return errs[1]
		},
		"Stream.Info":            func() error { return errorOf(s.Info(ctx, jetstream.WithSubjectFilter(">"))) },
		"Stream.GetMsg":          func() error { return errorOf(s.GetMsg(ctx, 1)) },
		"Stream.GetLast":         func() error { return errorOf(s.GetLastMsgForSubject(ctx, "s")) },
		"Stream.DeleteMsg":       func() error { return s.DeleteMsg(ctx, 1) },
		"Stream.SecureDeleteMsg": func() error { return s.SecureDeleteMsg(ctx, 1) },
		"Stream.CreateConsumer":  func() error { return errorOf(s.CreateConsumer(ctx, consumerConfig)) },
		"Stream.UpdateConsumer":  func() error { return errorOf(s.UpdateConsumer(ctx, consumerConfig)) },
		"Consumer.Info":          func() error { return errorOf(c.Info(ctx)) },
	} {
		requests.Go(func() {
			if err := request(); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
				t.Errorf("%s: got %v with the caller's context at %v, want a timeout while that context is live", name, err, ctx.Err())
			}
		})
	}
	requests.Wait()
}
