package bench

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
	"jetmesh/webhook"
)

// webhooks are the ways in which events are delivered to a receiver.
type webhooks struct {
	*phase
	to      *receiver
	headers []string // of the way before: all send the same
}

// bare sends as many requests as there are events, and stops at the first that fails.
func (w *webhooks) bare(ctx context.Context) (*receiverTurn, error) {
	events := make([]mesh.Event, w.Events)
	for i := range events {
		events[i] = w.event("webhook", i)
		if err := w.complete(&events[i]); err != nil {
			return nil, err
		}
	}
	transport := &http.Transport{MaxIdleConns: w.Connections, MaxIdleConnsPerHost: w.Connections, DisableCompression: true}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: time.Minute}
	runtime.GC()
	turn := w.to.begin(false)
	var next atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, w.Connections)
	for worker := range w.Connections {
		wg.Go(func() {
			for errs[worker] == nil {
				i := int(next.Add(1) - 1)
				if i >= len(events) {
					return
				}
				errs[worker] = sendBare(ctx, client, w.to.url+"/", &events[i])
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("send by the bare client: %w", err)
	}
	return turn, w.checkAlike(turn)
}

func sendBare(ctx context.Context, client *http.Client, url string, e *mesh.Event) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(e.Payload))
	if err != nil {
		return err
	}
	now := time.Now().Unix()
	signature, err := webhook.Sign(webhookSecret, webhook.Message{Method: req.Method, Path: req.URL.Path, Timestamp: now, EventID: e.ID, Body: e.Payload})
	if err != nil {
		return err
	}
	hash := sha256.Sum256(e.Payload)
	for _, h := range [...][2]string{
		{"User-Agent", "bench"}, {"Content-Type", mesh.DefaultContentType}, {webhook.HeaderEventID, e.ID}, {"Webhook-Event-Type", e.Type},
		{"Webhook-Aggregate-Type", e.AggregateType}, {"Webhook-Aggregate-Id", e.AggregateID}, {"Webhook-Trace-Id", e.TraceID},
		{webhook.HeaderTimestamp, strconv.FormatInt(now, 10)}, {"Webhook-Content-Sha256", hex.EncodeToString(hash[:])}, {webhook.HeaderSignature, signature},
	} {
		req.Header.Set(h[0], h[1])
	}
	answer, err := client.Do(req)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("answer %s", answer.Status)
	}
	_, err = io.Copy(io.Discard, answer.Body)
	return err
}

// one has the mesh deliver to one endpoint.
func (w *webhooks) one(ctx context.Context) (*receiverTurn, error) {
	e := w.endpoint("/")
	e.Concurrency = w.Connections
	return w.deliver(ctx, webhook.Config{Endpoint: e}, 0)
}

// nine has it deliver to ten endpoints, of which nine are counted.
func (w *webhooks) nine(ctx context.Context) (*receiverTurn, error) {
	return w.deliver(ctx, w.toTen(), 0)
}

// others is the same while the tenth never answers. Its requests, and those that wait for their turn, are not waited for.
func (w *webhooks) others(ctx context.Context) (*receiverTurn, error) {
	return w.deliver(ctx, w.toTen(), 2*tenConcurrency)
}

func (w *webhooks) toTen() webhook.Config {
	cfg := webhook.Config{Endpoint: w.endpoint("/"), Endpoints: map[string]webhook.Endpoint{}}
	cfg.Endpoint.Concurrency = tenConcurrency
	for i := range tenth {
		cfg.Endpoints[typeOf(i)] = w.endpoint("/" + strconv.Itoa(i))
	}
	cfg.Endpoints[typeOf(tenth)] = w.endpoint(tenthPath)
	return cfg
}

const (
	tenConcurrency = 16 // requests to each of ten endpoints at once
	tenth          = 9  // from 0
)

func typeOf(i int) string { return "order.type" + strconv.Itoa(i%10) }

func (w *webhooks) endpoint(path string) webhook.Endpoint {
	return webhook.Endpoint{
		URL: w.to.url + path, Secrets: []webhook.Secret{{Value: webhookSecret}}, AllowedHosts: []string{"127.0.0.1"}, RequestTimeout: time.Minute,
	}
}

// deliver has the mesh work off a backlog, but for events that are stuck in an endpoint that hangs.
func (w *webhooks) deliver(ctx context.Context, cfg webhook.Config, stuck int) (*receiverTurn, error) {
	if err := w.resetStreams(ctx); err != nil {
		return nil, err
	}
	if err := w.makeDurable(ctx); err != nil {
		return nil, err
	}
	messages := make([]*nats.Msg, w.Events)
	for i := range messages {
		e := w.event("webhook", i)
		e.Type = typeOf(i)
		var err error
		if messages[i], err = w.rawMessage(e); err != nil {
			return nil, err
		}
	}
	if _, err := w.publishAll(ctx, messages); err != nil {
		return nil, err
	}
	runtime.GC()
	turn := w.to.begin(stuck > 0)
	stop, err := w.runSubscription(ctx, func(m *mesh.Mesh) mesh.Subscription {
		cfg.Consumer, cfg.Mesh, cfg.Logger = consumer, m, w.Logger
		return webhook.Subscription(cfg)
	})
	if err != nil {
		return nil, err
	}
	err = await(ctx, "events to be delivered", 10*time.Millisecond, func() (int, error) {
		info, err := w.ownerInfo(ctx, consumer)
		if err != nil {
			return 0, err
		}
		return max(info.NumAckPending+int(info.NumPending)-stuck, 0), nil
	})
	w.to.begin(false) // releases hanging requests
	if err := errors.Join(err, stop()); err != nil {
		return nil, err
	}
	return turn, w.checkAlike(turn)
}

// checkAlike makes sure that all ways send the same headers.
func (w *webhooks) checkAlike(turn *receiverTurn) error {
	turn.mu.Lock()
	defer turn.mu.Unlock()
	if w.headers != nil && !slices.Equal(w.headers, turn.headers) {
		return fmt.Errorf("one way sends headers %q, another %q", w.headers, turn.headers)
	}
	w.headers = turn.headers
	return nil
}
