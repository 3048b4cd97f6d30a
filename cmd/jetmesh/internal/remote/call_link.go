package remote

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"time"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/consoleurl"
)

// linkWithin bounds the lookup of the console's address.
const linkWithin = 2 * time.Second

// reads records the read requests sent to the admin API.
type reads struct {
	*http.Transport
	mu   sync.Mutex
	list []*url.URL
}

func newReads() *reads {
	return &reads{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute}}
}

type unlinked struct{}

// withoutLink marks a lookup that is not what the command shows.
func withoutLink(ctx context.Context) context.Context {
	return context.WithValue(ctx, unlinked{}, true)
}

// RoundTrip sends a request.
func (r *reads) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodGet && req.Context().Value(unlinked{}) == nil {
		r.mu.Lock()
		r.list = append(r.list, req.URL)
		r.mu.Unlock()
	}
	return r.Transport.RoundTrip(req)
}

// page returns the console page for the recorded reads, or "" if no single page shows them.
func (r *reads) page(console string) (page string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, asked := range r.list {
		switch shows := consoleurl.OfAnswer(console, asked); {
		case shows == "":
		case page != "" && page != shows:
			return ""
		default:
			page = shows
		}
	}
	return page
}

// link leads a person at a terminal to the console's page that shows the same.
func (c *adminCall) link(r *reads) {
	if c.json || !operate.IsTerminal(c.out) {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, linkWithin)
	defer cancel()
	me, err := c.GetMe(ctx) // a server of the first release has no such thing
	if err != nil || me.ConsoleUrl == "" {
		return
	}
	if page := r.page(me.ConsoleUrl); page != "" {
		c.note("%s", operate.Printable(page))
	}
}
