package natsconn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/slowlock"
)

// A server that receives a message above its max_payload from a leaf node's link closes the link, for all its users.
// Neither end checks what it sends against the other's limit, and neither tells a client that limit. So the hub's
// processes record it, and a process behind the link keeps large messages off the link in both directions.

// A Link describes the way from this connection to JetStream.
type Link struct {
	Across bool // JetStream lies across a leaf node's link
	Leaf   int  // max_payload of the connected server
	Hub    int  // max_payload of the hub, as recorded; 0 if it is unknown
}

// envelope covers the subjects and fields that a delivery or an API response adds to a stored message.
const envelope = 1 << 10

// Deliverable returns the size of the largest message that a consumer can deliver across the link.
func (l Link) Deliverable() int { return l.Leaf - envelope }

// Readable returns the size of the largest message that can be read by its sequence, because that response is base64.
func (l Link) Readable() int { return l.Deliverable() / 4 * 3 }

// Narrow reports whether the hub may hold a message that cannot be read by its sequence.
func (l Link) Narrow() bool { return l.Across && (l.Hub == 0 || l.Readable() < l.Hub) }

// Problem describes what the limits cost, and the remedy. Both are "" if every message can pass.
func (l Link) Problem() (problem, remedy string) {
	switch {
	case !l.Narrow():
		return "", ""
	case l.Hub == 0:
		return fmt.Sprintf("the leaf node's max_payload is %d bytes, and the hub's is unknown", l.Leaf),
			"run `jetmesh topology apply` with the hub's URL, which records its limit"
	}
	remedy = fmt.Sprintf("set max_payload on the leaf node to %d, one and a half times the hub's", l.Hub/2*3)
	if l.Leaf < l.Hub {
		return fmt.Sprintf("the leaf node's max_payload is %d bytes and the hub's is %d: larger events fail at the leaf node", l.Leaf, l.Hub), remedy
	}
	return fmt.Sprintf("the leaf node's max_payload is %d bytes and the hub's is %d: reading an event above %d bytes can close their link", l.Leaf, l.Hub, l.Readable()), remedy
}

// linkState is what a JS has learned about the link.
type linkState struct {
	recordedHub func(context.Context) (int, error)

	mu           slowlock.Mutex
	known        Link
	expires      time.Time
	carefulUntil time.Time // see [JS.BeCareful]

	probing     slowlock.Mutex // guards the following fields
	passed      int            // size of the largest probe that has reached the hub
	lost        int            // size of the smallest probe that has not
	lostExpires time.Time
}

const (
	linkRefresh   = time.Minute
	linkRetry     = 5 * time.Second // the same after a failed lookup
	linkMemory    = time.Hour       // how long a message that was lost on the link is remembered
	minMaxPayload = 64 << 10        // no server of a mesh has a lower limit
)

// SetHubLookup sets the function that reads the hub's recorded max_payload. Call it before the JS is used.
func (g *JS) SetHubLookup(lookup func(context.Context) (int, error)) { g.link.recordedHub = lookup }

// AtJetStream reports whether the connected server belongs to the JetStream that answers this connection.
func (g *JS) AtJetStream() bool {
	hasJetStream, _ := g.Conn().ConnectedServerJetStream()
	return hasJetStream && (g.domain == "" || g.domain == g.Conn().ConnectedDomain())
}

// Link returns the limits on the way to JetStream. Behind a leaf node it looks the hub's up once a minute.
func (g *JS) Link(ctx context.Context) Link {
	nc := g.Conn()
	if g.AtJetStream() {
		return Link{Leaf: int(nc.MaxPayload())}
	}
	g.link.mu.Lock()
	defer g.link.mu.Unlock()
	if nc.IsConnected() && time.Now().After(g.link.expires) {
		g.link.expires = time.Now().Add(linkRefresh)
		if err := g.lookUpLink(ctx, &g.link.known); err != nil && ctx.Err() != nil {
			g.link.expires = time.Time{}
		} else if err != nil {
			g.link.expires = time.Now().Add(linkRetry)
		}
	}
	g.link.known.Leaf = int(nc.MaxPayload())
	return g.link.known
}

func (g *JS) lookUpLink(ctx context.Context, l *Link) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	domain := g.domain
	if domain == "" { // a leaf node may add a default domain
		info, err := g.AccountInfo(ctx)
		if err != nil {
			return err
		}
		domain = info.Domain
	}
	l.Across = domain != g.Conn().ConnectedDomain()
	if !l.Across || g.link.recordedHub == nil {
		return nil
	}
	hub, err := g.link.recordedHub(ctx)
	if err == nil && hub > 0 { // a lost store takes the record with it
		l.Hub = hub
	}
	return err
}

// MaxPayload returns the size of the largest message that this connection may send to JetStream, as far as it is known.
func (g *JS) MaxPayload(ctx context.Context) int {
	l := g.Link(ctx)
	if l.Across && l.Hub > 0 {
		return min(l.Leaf, l.Hub)
	}
	return l.Leaf
}

// CheckSend returns an error that wraps [nats.ErrMaxPayload] if a message of that size would not reach the hub. If the
// hub's limit is unknown it tries the size, which closes the link once if the size is too large.
func (g *JS) CheckSend(ctx context.Context, size int) error {
	if size <= minMaxPayload {
		return nil
	}
	switch l := g.Link(ctx); {
	case !l.Across, size > l.Leaf, size <= l.Hub: // the client refuses what exceeds its own server's limit
		return nil
	case l.Hub > 0:
		return fmt.Errorf("%w: %d bytes are more than the hub's max_payload of %d, across the leaf node's link", nats.ErrMaxPayload, size, l.Hub)
	}
	s := &g.link
	s.probing.Lock()
	defer s.probing.Unlock()
	if size <= s.passed {
		return nil
	}
	// Sizes just below a lost one are not tried, or events of one type would each close the link.
	if size < s.lost/8*7 || time.Now().After(s.lostExpires) {
		passed, err := g.probe(ctx, size)
		if err != nil {
			return fmt.Errorf("try %d bytes on the leaf node's link: %w", size, err)
		}
		if passed {
			s.passed = size
			return nil
		}
		s.lost = size
		s.lostExpires = time.Now().Add(linkMemory)
	}
	return fmt.Errorf("%w: %d bytes did not pass the leaf node's link, so the hub's max_payload is smaller", nats.ErrMaxPayload, s.lost)
}

// checkMsg is [JS.CheckSend] for a message.
func (g *JS) checkMsg(ctx context.Context, msg *nats.Msg) error {
	return g.CheckSend(ctx, msg.Size()-len(msg.Subject)-len(msg.Reply))
}

const (
	probeTimeout  = time.Minute // for the transfer, and for the link to return
	probeInterval = time.Second
)

// probe sends the hub a padded request, which changes nothing. The link keeps the order of messages, so the request is
// lost if later ones are answered first.
func (g *JS) probe(ctx context.Context, size int) (passed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	nc, subject := g.Conn(), g.Route(jsAPI+"INFO")
	if _, err := g.Request(ctx, subject, nil); err != nil {
		return false, err
	}
	answers, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return false, err
	}
	defer answers.Unsubscribe()
	if err := nc.PublishRequest(subject, answers.Subject, make([]byte, size)); err != nil {
		return false, err
	}
	for overtaken := false; ctx.Err() == nil; {
		if _, err := answers.NextMsg(probeInterval); !errors.Is(err, nats.ErrTimeout) {
			return err == nil, err
		}
		if overtaken {
			return false, nil
		}
		_, err := g.Request(ctx, subject, nil)
		overtaken = err == nil
	}
	return false, ctx.Err()
}
