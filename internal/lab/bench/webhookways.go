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

	"jetmesh/internal/engine/action"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// webhookVariants has a method for each compared way to deliver webhooks.
type webhookVariants struct {
	*phase
	receiver *receiver
	headers  []string // header names that the previous variant sent; all variants must match
}

// bareClient sends one request per event with a plain HTTP client. Each worker stops at its first error.
func (w *webhookVariants) bareClient(ctx context.Context) (*receiverTurn, error) {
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
	turn := w.receiver.begin(false)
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
				errs[worker] = sendBare(ctx, client, w.receiver.url+"/", &events[i])
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("send by the bare client: %w", err)
	}
	return turn, w.checkSameHeaders(turn)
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
		{"Webhook-Idempotency-Key", action.WebhookKey(e)},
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

// oneEndpoint has the mesh deliver all events to one endpoint.
func (w *webhookVariants) oneEndpoint(ctx context.Context) (*receiverTurn, error) {
	e := w.endpoint("/")
	e.Concurrency = w.Connections
	return w.deliver(ctx, webhook.Config{Endpoint: e}, 0)
}

// tenEndpoints has the mesh deliver to ten endpoints. The receiver counts the requests to nine of them.
func (w *webhookVariants) tenEndpoints(ctx context.Context) (*receiverTurn, error) {
	return w.deliver(ctx, w.tenEndpointConfig(), 0)
}

// tenWithOneHanging is like tenEndpoints, but the tenth endpoint never responds. It does not wait for that endpoint's
// running or queued requests.
func (w *webhookVariants) tenWithOneHanging(ctx context.Context) (*receiverTurn, error) {
	return w.deliver(ctx, w.tenEndpointConfig(), 2*endpointConcurrency)
}

func (w *webhookVariants) tenEndpointConfig() webhook.Config {
	cfg := webhook.Config{Endpoint: w.endpoint("/"), Endpoints: map[string]webhook.Endpoint{}}
	cfg.Endpoint.Concurrency = endpointConcurrency
	for i := range tenthIndex {
		cfg.Endpoints[typeOf(i)] = w.endpoint("/" + strconv.Itoa(i))
	}
	cfg.Endpoints[typeOf(tenthIndex)] = w.endpoint(tenthPath)
	return cfg
}

const (
	endpointConcurrency = 16 // concurrent requests to each of the ten endpoints
	tenthIndex          = 9  // index of the tenth endpoint
)

func typeOf(i int) string { return "order.type" + strconv.Itoa(i%10) }

func (w *webhookVariants) endpoint(path string) webhook.Endpoint {
	return webhook.Endpoint{
		URL: w.receiver.url + path, Secrets: []webhook.Secret{{Value: webhookSecret}}, AllowedHosts: []string{"127.0.0.1"}, RequestTimeout: time.Minute,
	}
}

// deliver has the mesh deliver a backlog, and waits until at most stuck messages are left. If stuck is positive, the
// tenth endpoint hangs.
func (w *webhookVariants) deliver(ctx context.Context, cfg webhook.Config, stuck int) (*receiverTurn, error) {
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
	turn := w.receiver.begin(stuck > 0)
	stop, err := w.runSubscription(ctx, func(m *mesh.Mesh) mesh.Subscription {
		cfg.Consumer = consumer
		cfg.Mesh = m
		cfg.Logger = w.Logger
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
	w.receiver.begin(false) // releases hanging requests
	if err := errors.Join(err, stop()); err != nil {
		return nil, err
	}
	return turn, w.checkSameHeaders(turn)
}

// checkSameHeaders verifies that all variants send the same header names.
func (w *webhookVariants) checkSameHeaders(turn *receiverTurn) error {
	turn.mu.Lock()
	defer turn.mu.Unlock()
	if w.headers != nil && !slices.Equal(w.headers, turn.headers) {
		return fmt.Errorf("one way sends headers %q, another %q", w.headers, turn.headers)
	}
	w.headers = turn.headers
	return nil
}
