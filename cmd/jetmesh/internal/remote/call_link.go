package remote

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/text/consoleurl"
)

// consoleLookupTimeout bounds the request for the console's address.
const consoleLookupTimeout = 2 * time.Second

// requestRecorder is an HTTP transport that records the URLs of GET requests, to find the matching console page.
type requestRecorder struct {
	*http.Transport
	mu   sync.Mutex
	list []*url.URL
}

func newRequestRecorder() *requestRecorder {
	return &requestRecorder{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute}}
}

type noLinkKey struct{}

// withoutLink marks a request as a helper lookup, which must not affect the console link.
func withoutLink(ctx context.Context) context.Context {
	return context.WithValue(ctx, noLinkKey{}, true)
}

// RoundTrip records the URL of a GET request and sends the request.
func (r *requestRecorder) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodGet && req.Context().Value(noLinkKey{}) == nil {
		r.mu.Lock()
		r.list = append(r.list, req.URL)
		r.mu.Unlock()
	}
	return r.Transport.RoundTrip(req)
}

// page returns the console page for the recorded requests, or "" if no single page shows them.
func (r *requestRecorder) page(console string) (page string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, asked := range r.list {
		switch shows := consoleurl.ForAPIRequest(console, asked); {
		case shows == "":
		case page != "" && page != shows:
			return ""
		default:
			page = shows
		}
	}
	return page
}

// printConsoleLink prints the URL of the console page that shows the same data, if the output is a terminal.
func (c *adminCall) printConsoleLink(r *requestRecorder) {
	if c.json || !operate.IsTerminal(c.out) {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, consoleLookupTimeout)
	defer cancel()
	me, err := c.GetMe(client.WithOutbox(ctx, ""))
	if err != nil || me.ConsoleUrl == "" {
		return
	}
	if page := r.page(me.ConsoleUrl); page != "" {
		c.printHint("%s", operate.Printable(page))
	}
}
