package progress

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPauseFollowsTheTimeThatPollsTake(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, later time.Duration // what the polls take
		least, most  int32         // polls in a minute
	}{
		"quick":         {time.Millisecond, time.Millisecond, 230, 270},
		"one slow poll": {2 * time.Second, time.Millisecond, 220, 270},
		"slow":          {500 * time.Millisecond, 500 * time.Millisecond, 12, 13},
		"very slow":     {5 * time.Second, 5 * time.Second, 4, 5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var polls atomic.Int32
				look := func(context.Context, []string) (map[string]Event, error) {
					if polls.Add(1) == 1 {
						time.Sleep(c.first)
					} else {
						time.Sleep(c.later)
					}
					return nil, context.DeadlineExceeded
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, ended, _ := Wait(ctx, t, look, "id", "")
				if n := polls.Load(); ended || n < c.least || n > c.most {
					t.Errorf("ended = %v after %d polls, want %d to %d polls", ended, n, c.least, c.most)
				}
				time.Sleep(c.later) // the bubble fails if the poller outlasts its last poll
			})
		})
	}
}
