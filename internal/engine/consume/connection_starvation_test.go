package consume

import (
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/natsx/roster"
)

// runnerOn returns a runner without a Concurrency of its own, whose handler takes turns on share.
func runnerOn(share *poolShare, name string) (*runner, *shareMember) {
	m, route := &shareMember{share: share, name: name}, Route{Consumer: name}
	share.members = append(share.members, m)
	sub := &Subscription{Routes: map[Route]Handler{route: nil}, members: map[Route]*shareMember{route: m}}
	sub.Name = name
	sub.Concurrency = 16
	sub.fitSharesLocked()
	return &runner{sub: sub}, m
}

// A process reports at any moment, also while its slots are between two events.
func TestHoldersOfAPoolAreKnownBetweenTwoCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		share := &poolShare{pool: new(int), connections: 4}
		r, m := runnerOn(share, "a")
		expect := func(moment, want string) {
			t.Helper()
			if got := r.connectionHolders(&roster.Load{Slots: 3, Busy: 3}).String(); got != want {
				t.Errorf("%s: the holders are %q, want %q", moment, got, want)
			}
		}
		begin := func() *shareTurn {
			turn := m.await(t.Context(), caller{})
			share.change(turn.beginLocked)
			return turn
		}

		share.change(begin().endLocked)
		expect("before all slots were ever busy", "")
		turns := []*shareTurn{begin(), begin(), begin()}
		time.Sleep(time.Minute)
		expect("while all slots are busy", "a (3)")
		share.change(turns[0].endLocked)
		expect("after one call has ended", "a (2)")
		share.change(turns[1].endLocked)
		share.change(turns[2].endLocked)
		expect("after all calls have ended", "a (1)")
		for i := range turns {
			turns[i] = m.await(t.Context(), caller{})
		}
		expect("while the next calls connect", "a (1)")
		for _, turn := range turns {
			share.change(turn.beginLocked)
			share.change(turn.endLocked)
		}
		time.Sleep(starvationEndsAfter + time.Second)
		begin()
		expect("once slots stay free", "")
	})
}
