//go:build full

package recovery

import (
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMarkProvesTheDatabaseOfASubscriberWhoseNotesArePurged(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		// The wrong database has a mark too, and the subscriber has once run there.
		for _, home := range []*meshtest.Env{s.shop, s.billing} {
			sub := outbox.Handle(outbox.New(home.Pool), mesh.RawRoute("billing", mesh.AnyType), noEffect)
			sub.AnyDatabase = true
			_, stop := s.shop.Handle(sub)
			s.handle(1)
			stop()
			_, err := home.Pool.Exec(s.t.Context(), `delete from mesh.inbox`)
			requireNoError(s.t, err)
			time.Sleep(time.Minute)
		}
		move := func(inbox *meshtest.Env) error {
			opts := operator.MoveOptions{Inbox: operator.Database{DB: inbox.Pool}}
			_, err := fixture.Operator(s.shop, s.shop.NewMesh()).Move(s.t.Context(), mesh.Move{From: "billing", To: "invoicing"}, opts)
			return err
		}
		if err := move(s.shop); err == nil || !strings.Contains(err.Error(), "has no inbox note") {
			s.t.Fatalf("the move from the former database: got %v, want a refusal", err)
		}
		requireNoError(s.t, move(s.billing))
	})
}
