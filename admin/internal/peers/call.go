package peers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/spec"
	"jetmesh/internal/engine/outboxname"
)

const (
	// DefaultTimeout is the default of [Peers.Timeout].
	DefaultTimeout = 2 * time.Second
	// transit is the part of a caller's time that is kept for the response's way back.
	transit   = 100 * time.Millisecond
	maxAnswer = 64 << 20
)

// A Caller is the one for whom an admin server asks. The asking server has authenticated them.
type Caller struct {
	Name    string         `json:"name"`
	TokenID string         `json:"tokenId,omitempty"`
	Person  *access.Person `json:"person,omitempty"` // a caller with neither a token nor a Person is anonymous
	Address string         `json:"address,omitempty"`
	// HiddenFields are the asking server's. Records of the whole mesh could otherwise be read through an outbox that
	// hides less.
	HiddenFields []string `json:"hiddenFields,omitempty"`
	// Timeout is how long the caller waits for a GET. An action is never cut short, so it has none.
	Timeout time.Duration `json:"timeout,omitempty"`
}

type requestHead struct {
	At      time.Time `json:"at"` // by NATS's clock
	Caller  Caller    `json:"caller"`
	Request Request   `json:"request"`
}

type responseHead struct {
	Status int         `json:"status"`
	Header http.Header `json:"header"`
	Length int64       `json:"length"` // -1 for an export
}

// Timeout returns how long an outbox has for its part of an answer about several.
func (p *Peers) Timeout() time.Duration { return time.Duration(p.timeout.Load()) }

// SetTimeout changes [Peers.Timeout].
func (p *Peers) SetTimeout(d time.Duration) { p.timeout.Store(int64(d)) }

// Call runs a request in the outbox with a name or id, as the caller in ctx. It waits until ctx ends. It returns an
// error only if the outbox is not found. Outside a request, an actor needs only Name, and TokenID or Person.
func (p *Peers) Call(ctx context.Context, outbox string, r Request) (Answer, error) {
	o, err := p.Find(ctx, outbox)
	if err != nil {
		return Answer{}, err
	}
	return p.call(ctx, o, r), nil
}

// CallAll runs a request in all outboxes side by side, as the caller in ctx, and waits up to [Peers.Timeout]. The
// answers are sorted by name. If the directory could not be read yet, a last answer stands for the unknown outboxes, so
// that the result does not look complete. The error is ctx's.
func (p *Peers) CallAll(ctx context.Context, r Request) ([]Answer, error) {
	return p.CallAllWithin(ctx, r, p.Timeout())
}

// CallAllWithin is [Peers.CallAll] for a request that may take longer.
func (p *Peers) CallAllWithin(ctx context.Context, r Request, timeout time.Duration) ([]Answer, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return p.callEach(ctx, r, timeout, true), nil
}

// CallOthers is [Peers.CallAllWithin] without this server's outbox.
func (p *Peers) CallOthers(ctx context.Context, r Request, timeout time.Duration) []Answer {
	return p.callEach(ctx, r, timeout, false)
}

func (p *Peers) callEach(ctx context.Context, r Request, timeout time.Duration, withOwn bool) []Answer {
	known := p.awaitDirectory(ctx)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	outboxes := slices.DeleteFunc(p.known(), func(o client.OutboxInfo) bool { return o.Own && !withOwn })
	answers := make([]Answer, len(outboxes))
	var wg sync.WaitGroup
	for i, o := range outboxes {
		wg.Go(func() { answers[i] = p.call(ctx, o, r) })
	}
	wg.Wait()
	if !known {
		answers = append(answers, Answer{Outbox: client.OutboxInfo{Name: "other outboxes"}, Reason: client.OutboxFailed, Detail: noDirectory})
	}
	return answers
}

func (p *Peers) call(ctx context.Context, o client.OutboxInfo, r Request) Answer {
	response, a := p.Open(ctx, o, r)
	if response == nil {
		return a
	}
	defer response.Body.Close()
	stop := context.AfterFunc(ctx, func() {
		if body, remote := response.Body.(*remoteBody); remote {
			body.cancel(context.Cause(ctx))
		}
	})
	defer stop()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer+1))
	if err == nil && len(body) > maxAnswer {
		err = fmt.Errorf("the answer is longer than %d MiB", maxAnswer>>20)
	}
	if err != nil {
		return p.unanswered(o, err)
	}
	a.Status = response.StatusCode
	a.Header = response.Header
	a.Body = body
	if a.Status/100 == 2 {
		return a
	}
	failure := problem.Of(a.Err())
	deadline, limited := ctx.Deadline()
	a.Detail = failure.Detail
	switch {
	case a.Status == 404 && failure.Code != problem.CodeNoPath:
		a.Detail = ""
	case a.Status == 401, a.Status == 403:
		a.Reason = client.OutboxRefused
	case a.Status == 503 && limited && time.Until(deadline) <= transit:
		a.Reason = client.OutboxTimeout
	default:
		a.Reason = client.OutboxFailed
	}
	return a
}

// Open is like [Peers.Call], but streams the response's body, which may be read after ctx has ended and must be
// closed. Without a response, the answer says why.
func (p *Peers) Open(ctx context.Context, o client.OutboxInfo, r Request) (*http.Response, Answer) {
	r.Method = cmp.Or(r.Method, http.MethodGet)
	r.Query = maps.Clone(r.Query)
	r.Query.Del(spec.OutboxParameter)
	actor := access.ActorOf(ctx)
	caller := Caller{Name: actor.Name, TokenID: actor.TokenID, Person: actor.Person, Address: actor.Address, HiddenFields: p.cfg.HiddenFields}
	if deadline, ok := ctx.Deadline(); ok && (r.Method == http.MethodGet || r.ReadOnly) {
		caller.Timeout = max(time.Until(deadline)-transit, time.Millisecond)
	}
	if o.Own {
		return p.Handle(caller, r), Answer{Outbox: o}
	}
	response, err := p.ask(ctx, o, requestHead{p.cfg.Mesh.Now(), caller, r})
	if err == nil || errors.Is(err, errNoServer) {
		p.directory.noteContact(p.announcedAs(o.Source), err == nil)
	}
	if err != nil {
		return nil, p.unanswered(o, err)
	}
	o.Admin = client.OutboxAdminRunning
	return response, Answer{Outbox: o}
}

func (p *Peers) ask(ctx context.Context, o client.OutboxInfo, head requestHead) (_ *http.Response, err error) {
	k := p.key.Load()
	id := p.announcedAs(o.Source)
	switch {
	case !p.directory.announced(id) && !p.directory.announced(o.Source): // it may have been announced this moment
		return nil, errNoServer
	case p.denied.Load():
		return nil, nats.ErrPermissionViolation
	case !p.cfg.Mesh.Conn().IsConnected():
		return nil, nats.ErrDisconnected
	case k == nil:
		return nil, errNoKey
	}
	c := p.converse(k, p.findServer(ctx, id))
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	ctx, stop := p.js.UntilDenied(ctx, c.other)
	defer stop()
	responded, err := c.write(ctx, head, bytes.NewReader(head.Request.Body))
	if err == nil && !responded {
		_, err = c.receive(ctx)
	}
	if err != nil {
		return nil, err
	}
	var response responseHead
	chunks := &chunkReader{c: c, ctx: ctx}
	body := &remoteBody{c: c}
	if body.Reader, err = chunks.readHead(&response); err != nil {
		return nil, err
	}
	chunks.ctx, body.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	return &http.Response{StatusCode: response.Status, Header: response.Header, ContentLength: response.Length, Body: body}, nil
}

// findServer returns the subject of an outbox's admin server that answers a ping now. NATS gives each ping to one of
// the servers, even a frozen one, so it sends several. Without a better answer it returns the subject that all share.
func (p *Peers) findServer(ctx context.Context, source string) (subject string) {
	const pings, pause = 20, 50 * time.Millisecond
	shared := p.askSubject(source)
	c := p.converse(nil, shared)
	defer c.close()
	for range pings {
		if ctx.Err() != nil || p.cfg.Mesh.Conn().PublishRequest(shared, c.own, nil) != nil {
			break
		}
		select {
		case msg := <-c.mail:
			if strings.HasPrefix(msg.Reply, shared+".") { // NATS's "no responders" names no subject
				return msg.Reply
			}
			return shared
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return shared
}

// A remoteBody is the body of another server's response.
type remoteBody struct {
	io.Reader
	c      *conversation
	cancel context.CancelCauseFunc
}

// Close implements [io.Closer].
func (b *remoteBody) Close() error {
	b.cancel(nil)
	b.c.close()
	return nil
}

// unanswered explains why an outbox gave no response.
func (p *Peers) unanswered(o client.OutboxInfo, err error) Answer {
	a := Answer{Outbox: o, Reason: client.OutboxFailed, Detail: err.Error()}
	switch {
	case errors.Is(err, errNoServer):
		a.Outbox.Admin = p.directory.adminState(p.announcedAs(o.Source))
		a.Reason = client.OutboxNoAdmin
		a.Detail = "no admin server runs: start `jetmesh serve` with the role admin on its database. If one runs, check its Postgres"
		if guess := outboxname.GuessSuccessor(p.Names(), o.Source); guess != "" && o.Relay != client.OutboxRelayActive {
			a.Detail += ". " + guess + "Only if so, run `jetmesh outbox retire " + o.Source + "`"
		}
		if a.Outbox.Admin == client.OutboxAdminDenied {
			a.Reason = client.OutboxRefused
			a.Detail = "its admin server may not answer: " + p.grant()
		}
	case errors.Is(err, nats.ErrPermissionViolation):
		a.Reason = client.OutboxRefused
		a.Detail = "this admin server may not ask: " + p.grant()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		a.Reason = client.OutboxTimeout
		a.Detail = "its admin server did not answer in time"
		a.MayHaveRun = true
	case errors.Is(err, errAborted):
		a.Detail = "its admin server has stopped or is overloaded: try again"
		a.MayHaveRun = true
	case errors.Is(err, errNoKey), problem.Outage(err) != nil:
		a.Detail = "NATS does not answer: try again"
	}
	return a
}
