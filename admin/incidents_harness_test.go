//go:build full

package admin_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
)

// onCall is a mesh on fake time, seen through its admin API.
type onCall struct {
	*meshtest.Env
	t       *testing.T
	nats    *faketime.Server
	api     http.Handler
	metrics prometheus.Collector
}

func incident(t *testing.T, test func(t *testing.T, o *onCall)) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		server := faketime.NATS(t, natsd.Config{})
		env := meshtest.On(t, faketime.Pool(t), server.Conn(nats.InProcessServer(&door{server: server})))
		a, err := admin.New(admin.Config{DB: env.Pool, Mesh: env.NewMesh(), BackupKey: meshtest.BackupKey, Logger: env.Log, Hosts: []string{"example.com"},
			Login: func(*http.Request) (*admin.User, error) {
				return &admin.User{Name: "ann", Permissions: []string{"*"}}, nil
			}})
		if err != nil {
			t.Fatal(err)
		}
		env.Run("admin", a.Run)
		synctest.Wait()
		test(t, &onCall{env, t, server, a.Handler(""), a.Collector()})
	})
}

func look[T any](o *onCall, path string) (body T) {
	o.t.Helper()
	answer := httptest.NewRecorder()
	o.api.ServeHTTP(answer, httptest.NewRequest("GET", "/api/v1/admin/outbox"+path, nil))
	if err := json.Unmarshal(answer.Body.Bytes(), &body); err != nil || answer.Code != 200 {
		o.t.Fatalf("GET %s: %d %s", path, answer.Code, answer.Body)
	}
	return body
}

// expectFirst checks that the overview's first problem needs a person, and has the texts.
func (o *onCall) expectFirst(texts ...string) {
	o.t.Helper()
	overview := look[client.Overview](o, "/overview")
	first, _ := json.Marshal(overview.Causes[:min(len(overview.Causes), 1)])
	for _, text := range append(texts, `"needsPerson":true`) {
		if !strings.Contains(string(first), text) {
			o.t.Fatalf("the first problem lacks %q: %s %+v", text, overview.Verdict, overview.Causes)
		}
	}
}

func (o *onCall) expectHealth(name, want string) {
	o.t.Helper()
	if h := look[client.Subscription](o, "/subscriptions/"+name).Health; h.State+" "+h.Level != want {
		o.t.Errorf("%s is %s %s, want %s", name, h.State, h.Level, want)
	}
	if state, level, _ := strings.Cut(want, " "); level != "ok" {
		series := fmt.Sprintf("jetmesh_subscription_condition{level=%q,state=%q,subscription=%q}", level, state, name)
		promtest.Check(o.t, promtest.Gather(o.t, o.metrics), map[string]float64{series: 1})
	}
}

// expectFinding checks that doctor's first finding of a level has the texts.
func (o *onCall) expectFinding(level client.DoctorFindingLevel, check string, texts ...string) {
	o.t.Helper()
	all := look[client.DoctorReport](o, "/doctor").Findings
	i := slices.IndexFunc(all, func(f client.DoctorFinding) bool { return f.Level == level && (level == "error" || f.Check == check) })
	if i < 0 || all[i].Check != check || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(all[i].Found+all[i].Advice, text) }) {
		o.t.Errorf("want the %s %s with %q, got %+v", level, check, texts, slices.DeleteFunc(all, func(f client.DoctorFinding) bool { return f.Level == "ok" }))
	}
}

func (o *onCall) awaitCalm() {
	o.t.Helper()
	meshtest.Await(o.t, "everything to work", func() bool { return look[client.Overview](o, "/overview").Verdict == "Everything works." })
}

func (o *onCall) write(consumer string, n int) {
	for range n {
		o.Write(meshtest.Event(consumer))
	}
}

// writeSeparate writes n events that do not wait for each other.
func (o *onCall) writeSeparate(consumer string, n int) {
	for range n {
		o.Write(meshtest.Separate(consumer))
	}
}

// door lets a client into NATS while it is open.
type door struct {
	server *faketime.Server
	closed atomic.Bool
}

func (d *door) InProcessConn() (net.Conn, error) {
	if d.closed.Load() {
		return nil, errors.New("no route to NATS")
	}
	conn, err := d.server.InProcessConn()
	return distant{conn}, err
}

// distant lets time pass during a request. The notifier waits for an answer that is later than its question.
type distant struct{ net.Conn }

func (c distant) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(time.Microsecond)
	return n, err
}
