package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"strings"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
)

// A Mount serves the API and the console below a prefix of a host's server. [Mount.Do] runs a request;
// [Mount.ServeHTTP] and [Mount.ServeFiber] connect it to the host.
type Mount struct {
	s      *Server
	prefix string // "" or a path without a final slash
	handle fasthttp.RequestHandler
	slots  chan struct{} // one slot per request that holds a body; replaces the limit on connections
}

var prefixPattern = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*$`)

// Mount returns the server's routes below prefix. It leaves out the metrics and probes, because they need no token and
// the host's server may be public.
func (s *Server) Mount(prefix string) (*Mount, error) {
	m := &Mount{s: s, prefix: strings.TrimSuffix("/"+strings.TrimPrefix(prefix, "/"), "/"), slots: make(chan struct{}, s.Cfg.MaxConns)}
	if !prefixPattern.MatchString(m.prefix) {
		return nil, fmt.Errorf("admin: the prefix must be a plain path such as /mesh, not %q", prefix)
	}
	if s.Cfg.Anonymous {
		s.log.Error().Str("prefix", m.prefix).Msg("the admin handler refuses all requests: unset Config.Anonymous")
	}
	app := s.newApp()
	app.Use(m.admit)
	app.Use("/openapi.json", s.onlyKnownHosts)
	s.addRoutes(app, bytes.Replace(s.Cfg.Spec.JSON, []byte(`"servers":[{"url":"/"}]`), fmt.Appendf(nil, `"servers":[{"url":%q}]`, m.root()), 1))
	m.handle = app.Handler()
	return m, nil
}

// root returns the prefix as a cookie's path.
func (m *Mount) root() string { return "/" + strings.TrimPrefix(m.prefix, "/") }

// below returns the part of a path after the prefix, and whether the path has the prefix.
func (m *Mount) below(path string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(path, m.prefix)
	return rest, ok && (rest == "" || rest[0] == '/')
}

// A hostedRequest is a request that came through a Mount.
type hostedRequest struct {
	*http.Request
	mount   *Mount
	caller  *peers.Caller    // set, in place of Request, if an admin server asks
	stopped <-chan struct{}  // closed when the background work ends
	refusal *problem.Problem // set if the request must not reach a route
}

type hostedKey struct{}

// hostedOf returns nil for a request to the server's own listener.
func hostedOf(c *fiber.Ctx) *hostedRequest {
	h, _ := c.Locals(hostedKey{}).(*hostedRequest)
	return h
}

// Do runs a whole request in process: limits, authentication, validation, the audit log and the handler. The caller
// must close the response's body. ContentLength is -1 for an export, whose body fails if the export is interrupted.
//
// The request's context does not cancel an operation, so a client that disconnects cannot leave an action half done or
// without its audit entry. RequestTimeout bounds the operation.
func (m *Mount) Do(r *http.Request) *http.Response {
	h := &hostedRequest{Request: r, mount: m}
	c := newRequestContext(h, r.Method, r.Host, r.RemoteAddr, r.Header)
	// The parts are set one by one, because parsing would take a path such as //example.com for the host.
	path, _ := m.below(r.URL.EscapedPath())
	c.URI().SetPath("/" + strings.TrimPrefix(path, "/"))
	c.URI().SetQueryString(r.URL.RawQuery)

	h.refusal = m.check(h)
	if h.refusal == nil {
		select {
		case m.slots <- struct{}{}:
			defer func() { <-m.slots }()
			h.refusal = m.readBody(r, &c.Request)
		default:
			h.refusal = tooManyRequests(cap(m.slots))
		}
	}
	m.handle(c)
	return m.response(&c.Response)
}

// newRequestContext returns a request without a path, query or body.
func newRequestContext(h *hostedRequest, method, host, remote string, header http.Header) *fasthttp.RequestCtx {
	c := new(fasthttp.RequestCtx)
	c.Init(new(fasthttp.Request), remoteAddr(remote), nil)
	for name, values := range header {
		for _, value := range values {
			c.Request.Header.Add(name, value)
		}
	}
	c.Request.Header.SetMethod(method)
	c.Request.Header.SetHost(host)
	c.SetUserValue(hostedKey{}, h)
	return c
}

// check returns a problem if the mount cannot serve a request.
func (m *Mount) check(h *hostedRequest) *problem.Problem {
	if m.s.Cfg.Anonymous {
		return problem.New(403, problem.CodeDenied, "admin.Config.Anonymous is not allowed in another server: use tokens or Config.Login")
	}
	running := m.s.running.Load()
	if running == nil || (*running).Err() != nil {
		return problem.New(503, problem.CodeUnavailable, "the admin API is not running: the program must call Admin.Run").WithHeader(fiber.HeaderRetryAfter, "1")
	}
	h.stopped = (*running).Done()
	if _, ok := m.below(h.URL.EscapedPath()); !ok {
		return problem.New(404, problem.CodeNoPath, "the path is not below "+m.prefix+"/: the handler needs the whole path, without http.StripPrefix")
	}
	return nil
}

func (m *Mount) readBody(r *http.Request, into *fasthttp.Request) *problem.Problem {
	limit := int64(m.s.maxBody)
	if r.ContentLength > limit {
		return problem.Of(fiber.ErrRequestEntityTooLarge)
	}
	if r.Body == nil {
		return nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, limit))
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return problem.Of(fiber.ErrRequestEntityTooLarge)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return problem.Of(fiber.ErrRequestTimeout)
	case err != nil:
		return problem.New(422, problem.CodeInvalid, "the body is incomplete")
	}
	into.SetBodyRaw(body)
	return nil
}

// admit is the first handler of each hosted request.
func (m *Mount) admit(c *fiber.Ctx) error {
	h := hostedOf(c)
	if h.refusal != nil {
		return m.s.writeProblem(c, setCommonHeaders(c), h.refusal)
	}
	if h.URL.Path == m.prefix { // the console's relative links need the final slash
		return c.Redirect(strings.TrimSuffix("/?"+h.URL.RawQuery, "?"), fiber.StatusTemporaryRedirect)
	}
	return c.Next()
}

// response converts a response, and adds the prefix to its Location. Stored responses have no prefix, because another
// server may repeat them.
func (m *Mount) response(from *fasthttp.Response) *http.Response {
	to := &http.Response{StatusCode: from.StatusCode(), Header: http.Header{}}
	for name, value := range from.Header.All() {
		to.Header.Add(string(name), string(value))
	}
	to.Header.Del(fiber.HeaderContentLength)
	to.Header.Del(fiber.HeaderTransferEncoding)
	if location := to.Header.Get(fiber.HeaderLocation); strings.HasPrefix(location, "/") {
		to.Header.Set(fiber.HeaderLocation, m.prefix+location)
	}
	if e, ok := from.BodyStream().(io.ReadCloser); ok {
		to.Body = e
		to.ContentLength = -1
	} else {
		to.Body = io.NopCloser(bytes.NewReader(from.Body()))
		to.ContentLength = int64(len(from.Body()))
	}
	return to
}

// remoteAddr parses a client's address. Middleware that reads X-Forwarded-For often leaves out the port.
func remoteAddr(text string) net.Addr {
	if addr, err := netip.ParseAddrPort(text); err == nil {
		return net.TCPAddrFromAddrPort(addr)
	}
	if ip := net.ParseIP(text); ip != nil {
		return &net.TCPAddr{IP: ip}
	}
	return nil
}

// markRunning lets mounts serve requests until ctx ends.
func (s *Server) markRunning(ctx context.Context) error {
	s.running.Store(&ctx)
	return nil
}
