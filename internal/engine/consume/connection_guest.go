package consume

import (
	"cmp"
	"context"
)

// A ShareGuest takes turns with the handlers that share a pool, for rare work such as a saga's undo. No connection is
// kept free for it, and it counts as slow. It is safe for concurrent use.
type ShareGuest struct {
	Pool        any
	Connections int

	member *shareMember // while users is positive
	users  int
}

// Await waits until the guest may hold one more connection. It fails only if ctx ends.
func (g *ShareGuest) Await(ctx context.Context) (done func(), err error) {
	m := g.join()
	leave := func() {
		g.users--
		m.left = g.users == 0
	}
	t := m.await(ctx, caller{})
	if t == nil {
		m.share.change(leave)
		return nil, ctx.Err()
	}
	m.share.change(t.beginLocked)
	return func() {
		m.share.change(func() {
			t.endLocked()
			leave()
		})
	}, nil
}

func (g *ShareGuest) join() *shareMember {
	shares.Lock()
	defer shares.Unlock()
	if g.users == 0 {
		share := cmp.Or(shares.byPool[g.Pool], &poolShare{pool: g.Pool, connections: g.Connections})
		shares.byPool[g.Pool] = share
		g.member = &shareMember{share: share, guest: true}
		share.members = append(share.members, g.member)
	}
	g.users++
	return g.member
}
