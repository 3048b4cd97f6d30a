package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

const adminHost = "admin.test"

// admin returns a client of a running admin server of an outbox. Without one, its calls are refused.
func (w *world) admin(db *database) *client.Client {
	return must(client.New(client.Config{URL: "http://" + adminHost, Timeout: 20 * time.Second, Transport: &adminTransport{servers: w.instances("admin-" + db.name)}}))
}

// adminAt returns a client of the admin server that a line names.
func (w *world) adminAt(l line) *client.Client { return w.admin(w.database(l.arg("at"))) }

type adminTransport struct {
	servers []*instance
	inDoubt sync.Map // the Idempotency-Keys of tries that may have been applied without saying so
}

// RoundTrip hides the refusal of a retry if an earlier try may have been applied; see [refused].
func (t *adminTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := t.serve(r)
	key := r.Header.Get("Idempotency-Key")
	if key == "" {
		return answer, err
	}
	if err != nil || answer.StatusCode >= 500 {
		t.inDoubt.Store(key, true)
	} else if _, doubted := t.inDoubt.Load(key); doubted && answer.StatusCode >= 400 && answer.Header.Get("Retry-After") == "" {
		return &http.Response{StatusCode: http.StatusInternalServerError, Body: http.NoBody}, nil
	}
	return answer, err
}

func (t *adminTransport) serve(r *http.Request) (*http.Response, error) {
	servers := t.servers
	if err := r.Context().Err(); err != nil { // or a job that waits for an open transaction would be polled for ever
		return nil, err
	}
	answer := httptest.NewRecorder()
	if len(servers) == 0 || servers[0].serving.Load() == nil {
		answer.WriteHeader(http.StatusMisdirectedRequest)
		return answer.Result(), nil
	}
	r = r.Clone(r.Context())
	r.Host = adminHost
	r.RemoteAddr = "127.0.0.1:1"
	if r.Body == nil {
		r.Body = http.NoBody
	}
	servers[0].serving.Load().(http.Handler).ServeHTTP(answer, r)
	if servers[0].wire.isDead() {
		return nil, errUnreachable
	}
	if r.Method != http.MethodGet {
		servers[0].log.Info().Msgf("%s %s: %d %.600s", r.Method, r.URL.RequestURI(), answer.Code, answer.Body)
	}
	return answer.Result(), nil
}

// refused reports that a call has certainly changed nothing. After any other error it may have gone either way.
func refused(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Status >= 400 && e.Status < 500
}

// call is the context of an operator's call.
func call() context.Context { return within(time.Minute) }

// direct runs a command that connects to the servers itself, like `jetmesh subs`. Its connections can have the faults of
// the process "operator".
func (w *world) direct(db *database, command func(context.Context, *instance, operator.Operator) error) error {
	i := w.newInstance("operator")
	defer i.wire.cut(true)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	i.cancel = cancel
	armed := stateOf[operatorTraps](w)
	for _, arm := range *armed {
		arm(i)
	}
	*armed = nil
	nc := must(i.connect())
	defer nc.Close()
	err := command(ctx, i, operator.Operator{DB: i.pools[db], Mesh: must(mesh.New(nc, mesh.Config{Logger: i.log}))})
	w.log.Info().Err(err).Msg("the command has ended")
	return err
}

// operatorTraps wait for the next command.
type operatorTraps []func(*instance)

// names reports whether an answer mentions something.
func names(answer any, name string) bool {
	return strings.Contains(string(must(json.Marshal(answer))), name)
}

// awaitJob returns a job once it has ended.
func awaitJob(api *client.Client, job client.Job, err error) (client.Job, error) {
	for ctx := call(); err == nil && job.State == client.JobStateRunning; {
		time.Sleep(500 * time.Millisecond)
		if job, err = api.GetJob(ctx, job.Id); err != nil {
			err = fmt.Errorf("the job may have run: %v", err)
		}
	}
	return job, err
}
