//go:build unix

package drill

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestBaselineWaitsForASlowClusterButNotForEver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for slowFor, want := range map[time.Duration]error{time.Minute: nil, time.Hour: context.DeadlineExceeded} {
			began := time.Now()
			l := listing{"documents", func(context.Context) (map[string]bool, error) {
				if time.Since(began) < slowFor {
					return nil, context.DeadlineExceeded
				}
				return map[string]bool{"a": true}, nil
			}}
			if _, err := l.baseline(t.Context(), t.Logf); !errors.Is(err, want) {
				t.Errorf("NATS is slow for %s: got the error %v, want %v", slowFor, err, want)
			}
		}
	})
}
