package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/admin/internal/problem"
	"jetmesh/internal/natsx/natsconn"
)

const (
	proofLifetime    = time.Minute
	maxAnswering     = 256 // requests that hold a goroutine; the API's own limit is lower
	permissionsRetry = time.Minute
	queueGroup       = "admin"
)

// A listener holds a server's subscriptions. Only the goroutine of [Peers.Run] calls its methods, except for take.
type listener struct {
	p        *Peers
	replies  *nats.Subscription
	asks     map[string]*nats.Subscription // by subject
	triedAt  time.Time
	reported bool // the missing permission was logged

	mu        sync.Mutex
	answering int
	closed    bool
	warnedAt  time.Time
	wg        sync.WaitGroup
}

// noteDenial handles NATS's refusal of the admin servers' subjects.
func (p *Peers) noteDenial(d *natsconn.Denial) bool {
	ours := strings.HasPrefix(d.Subject, p.cfg.Mesh.Names.AdminSubject(""))
	if ours && !p.denied.Swap(true) {
		wake(p.changed)
	}
	return ours
}

// grant tells what to do about a denial.
func (p *Peers) grant() string {
	return fmt.Sprintf("let the NATS user admin publish and subscribe to %s", p.cfg.Mesh.Names.AdminSubject(">"))
}

// open subscribes to this process's conversations if the user may. After a denial it tries again once a minute.
func (l *listener) open(ctx context.Context) (err error) {
	p := l.p
	if p.denied.Load() {
		l.unsubscribe()
	}
	if l.replies == nil && time.Since(l.triedAt) > permissionsRetry {
		// Asking first keeps violations out of the log of a NATS server that does not grant these subjects.
		allowed := p.js.Rights(ctx, zerolog.Nop()).AllowsAll(p.cfg.Mesh.Names.AdminSubject(">"))
		p.denied.Store(!allowed)
		if allowed {
			if l.replies, err = p.cfg.Mesh.Conn().Subscribe(p.ownSubject("*"), p.deliver); err != nil {
				return err
			}
		}
		l.triedAt = time.Now()
	}
	if p.denied.Load() && !l.reported {
		l.reported = true
		p.log.Info().Str("remedy", p.grant()).Msg("this admin server reaches only its own outbox")
	}
	return nil
}

// answerFor subscribes to the requests for some ids, and to no others.
func (l *listener) answerFor(ctx context.Context, sources ...string) error {
	if l.replies == nil {
		return nil
	}
	var subjects []string
	for _, source := range sources { // this process's own subject first, because the answer to a ping names it
		subjects = append(subjects, l.p.askSubject(source)+"."+l.p.process, l.p.askSubject(source))
	}
	for subject, sub := range l.asks {
		if !slices.Contains(subjects, subject) {
			_ = sub.Unsubscribe() // fails only on a closed connection
			delete(l.asks, subject)
		}
	}
	nc := l.p.cfg.Mesh.Conn()
	for _, subject := range subjects {
		if l.asks[subject] != nil {
			continue
		}
		sub, err := nc.QueueSubscribe(subject, queueGroup, func(msg *nats.Msg) { l.take(ctx, msg) })
		if err != nil {
			return err
		}
		if l.asks == nil {
			l.asks = map[string]*nats.Subscription{}
		}
		l.asks[subject] = sub
	}
	return nil
}

func (l *listener) unsubscribe() {
	for _, sub := range l.asks {
		_ = sub.Unsubscribe()
	}
	if l.replies != nil {
		_ = l.replies.Unsubscribe()
	}
	l.replies, l.asks = nil, nil
}

// close stops taking requests, and waits for those in progress.
func (l *listener) close() {
	_ = l.answerFor(context.Background())
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.wg.Wait()
	l.unsubscribe()
}

// take starts to answer the first message of a request. A message without the seal gets no response.
func (l *listener) take(ctx context.Context, msg *nats.Msg) {
	p := l.p
	if len(msg.Data) == 0 && strings.HasPrefix(msg.Reply, p.cfg.Mesh.Names.AdminSubject("to.")) { // a ping
		_ = p.cfg.Mesh.Conn().PublishRequest(msg.Reply, msg.Subject+"."+p.process, nil)
		return
	}
	c := p.converse(p.key.Load(), "")
	_, sealed := c.accept(msg)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !sealed || !p.accepted.add(msg.Reply, p.cfg.Mesh.Now()):
		if time.Since(l.warnedAt) > time.Minute {
			l.warnedAt = time.Now()
			p.log.Warn().Str("subject", msg.Subject).Msg("ignored a request that no admin server has sealed, or that was repeated")
		}
		c.more = false
		c.close()
	case l.closed || l.answering >= maxAnswering:
		c.more = true // makes close tell the caller
		c.close()
	default:
		l.answering++
		l.wg.Go(func() {
			p.answer(ctx, c)
			l.mu.Lock()
			defer l.mu.Unlock()
			l.answering--
		})
	}
}

// answer reads a request, runs it, and sends the response. When ctx ends, only transfers of several chunks are cut off.
func (p *Peers) answer(ctx context.Context, c *conversation) {
	defer c.close()
	var head requestHead
	body, err := (&chunkReader{c: c, ctx: ctx}).readHead(&head)
	if err == nil {
		head.Request.Body, err = io.ReadAll(io.LimitReader(body, int64(p.MaxBody)+1))
	}
	if err != nil {
		p.log.Debug().Err(err).Msg("cannot read another admin server's request")
		return
	}
	var response *http.Response
	switch age := p.cfg.Mesh.Now().Sub(head.At); {
	case age.Abs() > proofLifetime:
		response = refusal(403, problem.CodeDenied, "the request has expired: synchronize the clocks of the NATS and admin servers")
	case len(head.Request.Body) > p.MaxBody:
		response = refusal(413, problem.CodeTooLarge, "the body is too large")
	default:
		response = p.Handle(head.Caller, head.Request)
	}
	defer response.Body.Close()
	c.more = false
	if _, err := c.write(ctx, responseHead{response.StatusCode, response.Header, response.ContentLength}, response.Body); err != nil {
		p.log.Debug().Err(err).Msg("cannot send a response to another admin server")
	}
}

func refusal(status int, code, detail string) *http.Response {
	body, _ := json.Marshal(problem.New(status, code, detail).Problem)
	return &http.Response{
		StatusCode: status, Header: http.Header{"Content-Type": {"application/problem+json"}},
		Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
	}
}

// acceptedRequests remembers requests for as long as a repeat would be valid.
type acceptedRequests struct {
	mu sync.Mutex
	at map[string]time.Time // by reply subject
}

// add reports whether a request is new.
func (a *acceptedRequests) add(reply string, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, seen := a.at[reply]; seen {
		return false
	}
	if a.at == nil {
		a.at = map[string]time.Time{}
	}
	a.at[reply] = now
	return true
}

func (a *acceptedRequests) expire(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.at, func(_ string, at time.Time) bool { return now.Sub(at) > 2*proofLifetime })
}
