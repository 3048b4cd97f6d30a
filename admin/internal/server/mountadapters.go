package server

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/gofiber/fiber/v2"
)

// ServeHTTP serves a request of a net/http server. It sets its own deadlines, because the host may have none, or one
// that is too short for an export. A ResponseWriter without deadlines keeps the host's.
func (m *Mount) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	if r.ContentLength != 0 {
		_ = control.SetReadDeadline(time.Now().Add(readTimeout))
	}
	_ = control.SetWriteDeadline(time.Now().Add(readTimeout + m.s.Cfg.RequestTimeout + writeTimeout))
	response := m.Do(r)
	defer response.Body.Close()
	copyHeader(response.Header, w.Header().Set, w.Header().Add)
	if response.ContentLength > 0 {
		w.Header().Set(fiber.HeaderContentLength, strconv.FormatInt(response.ContentLength, 10))
	}
	w.WriteHeader(response.StatusCode)
	if r.Method == http.MethodHead {
		return
	}
	var to io.Writer = w
	if response.ContentLength < 0 {
		to = flushingWriter{w, control}
	}
	_, err := io.Copy(to, deadlineBody{response.Body, control.SetWriteDeadline})
	if err != nil && response.ContentLength < 0 {
		// Drop the connection, so that the client sees that the export is incomplete. The past deadline does that
		// even if the host recovers from the panic.
		_ = control.SetWriteDeadline(time.Unix(1, 0))
		panic(http.ErrAbortHandler)
	}
}

// A flushingWriter sends each part of a streamed body at once. Some hosts, such as fasthttp's adaptor, keep a response in
// memory until it is flushed.
type flushingWriter struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements [io.Writer].
func (f flushingWriter) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err == nil {
		_ = f.control.Flush() // a host may be unable to flush, and a broken connection fails the next write
	}
	return n, err
}

// ServeFiber serves a request of a Fiber app. It passes on paths that are not below the prefix, because Fiber's Use
// matches /meshes for the prefix /mesh.
func (m *Mount) ServeFiber(c *fiber.Ctx) error {
	if _, ok := m.below(string(c.Request().URI().PathOriginal())); !ok {
		return c.Next()
	}
	r, err := requestOf(c)
	if err != nil {
		return fiber.ErrBadRequest
	}
	response := m.Do(r)
	copyHeader(response.Header, c.Set, c.Response().Header.Add)
	c.Status(response.StatusCode)
	if response.ContentLength >= 0 {
		defer response.Body.Close()
		c.Response().ResetBody()
		_, err := io.Copy(c, response.Body)
		return err
	}
	c.Context().SetConnectionClose() // the export's deadline must not apply to the host's next response
	c.Context().SetBodyStream(deadlineBody{response.Body, c.Context().Conn().SetWriteDeadline}, -1)
	return nil
}

// requestOf converts a Fiber request. It copies all strings, because Fiber reuses their memory and the audit log keeps
// some.
func requestOf(c *fiber.Ctx) (*http.Request, error) {
	from := c.Request()
	u, err := url.ParseRequestURI(string(from.URI().PathOriginal()))
	if err != nil {
		return nil, err
	}
	u.RawQuery = string(from.URI().QueryString())
	r := &http.Request{
		Method: string(from.Header.Method()), URL: u, Host: string(from.Header.Host()), Header: http.Header{},
		ContentLength: int64(max(from.Header.ContentLength(), -1)), RemoteAddr: c.Context().RemoteAddr().String(), TLS: c.Context().TLSConnectionState(),
	}
	if ip := net.ParseIP(c.IP()); ip != nil { // the app's ProxyHeader may name the client
		r.RemoteAddr = net.JoinHostPort(ip.String(), "0")
	}
	for name, value := range from.Header.All() {
		r.Header.Add(string(name), string(value))
	}
	if stream := c.Context().RequestBodyStream(); stream != nil {
		r.Body = io.NopCloser(stream)
	} else {
		r.Body = io.NopCloser(bytes.NewReader(from.Body()))
	}
	return r.WithContext(localsContext{c.UserContext(), c}), nil
}

// A localsContext is a Fiber request's UserContext, with its Locals as further values.
type localsContext struct {
	context.Context
	c *fiber.Ctx
}

// Value implements [context.Context].
func (l localsContext) Value(key any) any {
	if value := l.Context.Value(key); value != nil {
		return value
	}
	return l.c.Locals(key)
}

// copyHeader replaces the headers that the host's middleware has set, but keeps its cookies and Vary.
func copyHeader(from http.Header, set, add func(name, value string)) {
	for name, values := range from {
		for i, value := range values {
			if i > 0 || name == fiber.HeaderSetCookie || name == fiber.HeaderVary {
				add(name, value)
			} else {
				set(name, value)
			}
		}
	}
}

// A deadlineBody gives the client writeTimeout to receive each part of a body.
type deadlineBody struct {
	io.ReadCloser
	setWriteDeadline func(time.Time) error
}

// Read implements [io.Reader].
func (b deadlineBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	_ = b.setWriteDeadline(time.Now().Add(writeTimeout))
	return n, err
}
