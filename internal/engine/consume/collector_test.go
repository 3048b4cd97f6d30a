//go:build full

package consume

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// The ages of dead letters take as many questions at 1,000 subscriptions as at 20.
func TestAgesOfManyDeadLettersTakeFewQuestions(t *testing.T) {
	t.Parallel()
	pool := newPool(t)
	nc := pool.bus.Conn
	const many = 1000
	runners := make([]*runner, many+1)
	for i := range runners {
		name := fmt.Sprintf("sub-%d", i)
		runners[i] = &runner{sub: &Subscription{Name: name}}
		if i == many {
			continue // which has none
		}
		if _, err := pool.bus.JS.PublishMsgAsync(&nats.Msg{Subject: pool.bus.Names.DeadSubject(name, "orders", "order.made"), Data: []byte("{}")}); err != nil {
			t.Fatal(err)
		}
	}
	<-pool.bus.JS.PublishAsyncComplete()
	c := &collector{}
	asked := nc.Stats().OutMsgs
	if err := c.sampleDeadLetters(t.Context(), pool, runners, time.Now()); err != nil {
		t.Fatal(err)
	}
	asked = nc.Stats().OutMsgs - asked
	if asked > 60 {
		t.Errorf("%d questions", asked)
	}
	for i, r := range runners {
		if d := c.dead.bySubscription[r.sub.Name]; d.oldest.IsZero() != (i == many) || (d.depth == 0) != (i == many) {
			t.Fatalf("%s: %+v", r.sub.Name, d)
		}
	}

	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if err := c.sampleDeadLetters(late, pool, runners, time.Now()); err == nil || !c.dead.next.IsZero() {
		t.Errorf("after a timeout (%v) the next look waits until %s, as after a denial", err, c.dead.next)
	}
}
