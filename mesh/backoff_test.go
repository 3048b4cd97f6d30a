package mesh

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"jetmesh/internal/message/bounds"
)

func TestDelayIsWithinItsCeilingForEveryRetry(t *testing.T) {
	for _, b := range []Backoff{
		{time.Second, 10 * time.Minute}, {1, 1}, {1, bounds.MaxWait}, {10 * time.Minute, bounds.MaxWait}, {5 * time.Second, 24 * time.Hour}, {bounds.MaxWait, bounds.MaxWait},
	} {
		for retry := 1; retry <= 1000; retry++ {
			ceiling := math.Min(float64(b.Base)*math.Pow(2, float64(retry-1)), float64(b.Cap))
			if d := b.delay(retry); d < 0 || float64(d) > ceiling {
				t.Fatalf("%+v, retry %d: %s, want up to %s", b, retry, d, time.Duration(ceiling))
			}
		}
	}
	b := Backoff{time.Second, 8 * time.Second}
	for retry, ceiling := range map[int]time.Duration{1: time.Second, 2: 2 * time.Second, 4: 8 * time.Second, 5: 8 * time.Second} {
		least, most := ceiling, time.Duration(0)
		for range 1000 {
			d := b.delay(retry)
			least = min(least, d)
			most = max(most, d)
		}
		if least > ceiling/10 || most < ceiling*9/10 {
			t.Errorf("retry %d: from %s to %s, want from 0 to %s", retry, least, most, ceiling)
		}
	}
}

func TestWrappedErrorsKeepTheirCause(t *testing.T) {
	cause := errors.New("cause")
	if Permanent(nil) != nil {
		t.Error("nil became an error")
	}
	for _, err := range []error{Permanent(cause), RetryAfter(time.Second, cause)} {
		if !errors.Is(err, cause) || err.Error() != "cause" {
			t.Errorf("got %v, want an error that wraps cause and has its text", err)
		}
	}
	for given, want := range map[time.Duration]time.Duration{
		-time.Hour: 0, 0: 0, time.Minute: time.Minute, 25 * time.Hour: 24 * time.Hour, math.MaxInt64: 24 * time.Hour,
	} {
		var after *RetryAfterError
		if !errors.As(fmt.Errorf("wrapped: %w", RetryAfter(given, cause)), &after) || after.Delay != want {
			t.Errorf("RetryAfter(%s) is %s, want %s", given, after.Delay, want)
		}
	}
}
