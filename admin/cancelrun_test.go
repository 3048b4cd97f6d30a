//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func post[T any](o *onCall, path, body string) (result T) {
	o.t.Helper()
	request := httptest.NewRequest("POST", "/api/v1/admin/outbox"+path, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Origin", "http://example.com")
	answer := httptest.NewRecorder()
	o.api.ServeHTTP(answer, request)
	if err := json.Unmarshal(answer.Body.Bytes(), &result); err != nil {
		o.t.Fatalf("POST %s: %d %s", path, answer.Code, answer.Body)
	}
	return result
}

// cancel posts to an event's route, and returns the answer's code and text.
func (o *onCall) cancel(id, route string) (code, text string) {
	o.t.Helper()
	answer := post[struct{ Code, Text, Detail string }](o, "/events/"+id+"/"+route, `{"reason":"it hangs"}`)
	return answer.Code, answer.Text + answer.Detail
}

// runLog notes the events that handlers start on.
type runLog struct {
	mu  sync.Mutex
	ids []string
}

// start reports whether this is the event's first run.
func (l *runLog) start(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ids = append(l.ids, id)
	return slices.Index(l.ids, id) == len(l.ids)-1
}

func (l *runLog) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.ids)
}

func TestCancelledRunCostsNoAttemptAndKeepsItsOrder(t *testing.T) {
	for _, kind := range []string{"plain", "ordered", "fair", "transactional"} {
		t.Run(kind, func(t *testing.T) {
			incident(t, func(t *testing.T, o *onCall) {
				o.Relay(outbox.RelayConfig{})
				var runs runLog
				handle := func(ctx context.Context, d mesh.Delivery[[]byte]) error {
					if runs.start(d.ID) {
						<-ctx.Done()
						if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
							t.Errorf("an HTTP call would return %v, which is no cancellation", cause)
						}
						return mesh.Permanent(ctx.Err())
					}
					return nil
				}
				route := mesh.RawRoute("mail", mesh.AnyType)
				sub := mesh.Handle(route, handle)
				switch kind {
				case "fair":
					sub.FairBy = "tenant"
				case "transactional":
					sub = outbox.Handle(outbox.New(o.Pool), route, func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[[]byte]) error { return handle(ctx, d) })
				}
				sub.MaxAttempts = 1
				sub.Unordered = kind != "ordered"
				o.Handle(sub)
				ids := o.writeFor("mail", "1", "1")
				for i, route := range []string{"cancel", "cancel-and-skip"} {
					time.Sleep(8 * time.Second)
					if code, text := o.cancel(ids[i], route); code != "stopped" {
						t.Fatalf("%s: %s %s", route, code, text)
					}
				}
				time.Sleep(time.Minute)
				if row := o.AwaitStatus(ids[0], outbox.StatusDispatched); row.RetryCount != 0 {
					t.Errorf("the retried event has %d failures", row.RetryCount)
				}
				o.AwaitStatus(ids[1], outbox.StatusSkipped)
				want := []string{ids[0], ids[0], ids[1]}
				got := runs.all()
				if kind != "ordered" {
					slices.Sort(got)
					slices.Sort(want)
				}
				if !slices.Equal(got, want) {
					t.Errorf("the runs were %v, want %v", got, want)
				}
				o.awaitCalm()
			})
		})
	}
}

func TestCancellingSaysWhatTheHandlerDid(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		var runs runLog
		locked, unlock := context.WithCancel(t.Context())
		defer unlock()
		sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if !runs.start(d.ID) {
				return nil
			}
			<-ctx.Done()
			if d.AggregateID == "deaf" {
				<-locked.Done()
				return ctx.Err()
			}
			return nil
		})
		sub.Timeout = 10 * time.Minute
		o.Handle(sub)
		ids := o.writeFor("mail", "finishes", "deaf")
		time.Sleep(5 * time.Second)
		for i, want := range []string{"succeeded", "running"} {
			if code, text := o.cancel(ids[i], "cancel"); code != want {
				t.Errorf("got %s %s, want %s", code, text, want)
			}
			if e := look[client.AuditPage](o, "/audit?target="+ids[i]).Items; len(e) != 1 || e[0].Action != "cancelRun" || e[0].Code != want || e[0].Reason != "it hangs" {
				t.Errorf("the audit log has %+v, want the code %s", e, want)
			}
		}
		o.AwaitStatus(ids[0], outbox.StatusDispatched)
		time.Sleep(2 * time.Minute)
		if got := runs.all(); len(got) != 2 {
			t.Errorf("a retry started before the handler had returned: %v", got)
		}
		unlock()
		if row := o.AwaitStatus(ids[1], outbox.StatusDispatched); row.RetryCount != 0 {
			t.Errorf("the event has %d failures", row.RetryCount)
		}
	})
}

func TestRunThatCannotBeCancelledIsNotSkipped(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		tap := mesh.Handle(mesh.RawRoute("tapped", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { return hang(ctx) })
		o.Handle(mesh.Tap("audit", tap), mesh.HandleBatch(mesh.RawRoute("batched", mesh.AnyType), func(ctx context.Context, _ mesh.Batch[[]byte]) error { return hang(ctx) }))
		ids := map[string]string{}
		for consumer, refusal := range map[string]string{"batched": "a batch", "unserved": "no process reports"} {
			ids[consumer] = o.writeFor(consumer, "1")[0]
			time.Sleep(5 * time.Second)
			if code, text := o.cancel(ids[consumer], "cancel-and-skip"); code != "conflict" || !strings.Contains(text, refusal) {
				t.Errorf("%s: got %s %s, want a conflict with %q", consumer, code, text, refusal)
			}
			if e := look[client.EventDetail](o, "/events/"+ids[consumer]); e.Status == outbox.StatusSkipped {
				t.Errorf("%s: the event was skipped", consumer)
			}
		}
		copyID := tapCopy(o.writeFor("tapped", "1")[0], "audit-on-tapped")
		time.Sleep(5 * time.Second)
		if code, text := o.cancel(copyID, "cancel-and-skip"); code != "stopped" || look[client.EventDetail](o, "/events/"+copyID).Status != outbox.StatusSkipped {
			t.Errorf("the tap's run: got %s %s, want it stopped and its copy skipped", code, text)
		}
	})
}
