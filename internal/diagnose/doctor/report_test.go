package doctor

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

func TestAgesAndSizesAreHumanReadable(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0s", 1234 * time.Millisecond: "1.2s", 70 * time.Second: "1m10s", 10 * time.Minute: "10m", 2 * time.Hour: "2h",
		90 * time.Minute: "1h30m", 100 * time.Hour: "4 days",
	} {
		if got := formatAge(d); got != want {
			t.Errorf("%s is %q, want %q", d, got, want)
		}
	}
	for n, want := range map[int64]string{0: "0 B", 1023: "1023 B", 1536: "1.5 KiB", 4 << 30: "4.0 GiB"} {
		if got := formatBytes(n); got != want {
			t.Errorf("%d is %q, want %q", n, got, want)
		}
	}
}

func TestTimeUntilFullIsExtrapolated(t *testing.T) {
	for _, c := range []struct {
		share       float64
		since, want time.Duration
	}{{0.75, 30 * time.Hour, 10 * time.Hour}, {0.4, 30 * time.Hour, 0}, {0.75, time.Minute, 0}, {1, 30 * time.Hour, 0}} {
		if got := timeUntilFull(c.share, c.since); got.Round(time.Second) != c.want {
			t.Errorf("%v full since %s: in %s, want %s", c.share, c.since, got, c.want)
		}
	}
}

func TestJoinedErrorsAreSummarized(t *testing.T) {
	var many []error
	for i := range 9 {
		many = append(many, fmt.Errorf("no %d", i))
	}
	for want, err := range map[string]error{
		"no 0":                         many[0],
		"no 0; no 1":                   errors.Join(many[0], many[1], many[0]),
		"host: refused; other: gone":   errors.New("host: refused\n\thost: refused\n\tother: gone"),
		"no 0; no 1; no 2; and 6 more": errors.Join(many...),
	} {
		if got := summarizeError(err); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
