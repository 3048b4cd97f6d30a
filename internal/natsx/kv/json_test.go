//go:build full

package kv_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/natsx/kv"
)

// A cluster reports a conflict for as long as it replicates another write of the key.
func TestChangeOutlastsASecondOfConflicts(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		js, err := jetstream.New(faketime.NATS(t, natsd.Config{}).Conn())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "KV_b", Subjects: []string{"$KV.b.>"}, MaxMsgsPerSubject: 1}); err != nil {
			t.Fatal(err)
		}
		bucket, began := kv.Open(js, "b"), time.Now()
		got, err := kv.Change(t.Context(), bucket, "key", func(value *string, _ bool) bool {
			if time.Since(began) < time.Second {
				if err := bucket.Set(t.Context(), "key", "theirs"); err != nil {
					t.Error(err)
				}
			}
			*value += ", mine"
			return true
		})
		if err != nil || got != "theirs, mine" {
			t.Errorf("got %q, error %v", got, err)
		}
	})
}
