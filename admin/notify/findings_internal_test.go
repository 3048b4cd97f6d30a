package notify

import (
	"testing"
	"time"
)

func TestFindingsAreReplacedOnlyByThoseOfTheSameOutbox(t *testing.T) {
	t.Parallel()
	now := time.Now()
	fresh, stale := now.Add(-time.Minute), now.Add(-time.Hour)
	a, b := []string{"a"}, []string{"b"}
	for name, c := range map[string]struct {
		earlier, later findings
		want           bool
	}{
		"another server of the image":    {findings{Home: "h", Sources: a, At: stale}, findings{Home: "h", Sources: b}, false},
		"the same, beside a copy":        {findings{Home: "h", Original: a, At: fresh}, findings{Home: "h", Sources: b}, false},
		"the first relay's start":        {findings{Home: "h", At: fresh}, findings{Home: "h", Sources: a}, true},
		"a copy in the original's place": {findings{Home: "h", Sources: a, At: stale}, findings{Home: "copy", Original: a}, true},
		"a copy beside its original":     {findings{Home: "h", Sources: a, At: fresh}, findings{Home: "copy", Original: a}, false},
		"an adoption":                    {findings{Home: "h", Original: a, At: fresh}, findings{Home: "h", Sources: a}, true},
		"a copy that takes a new id":     {findings{Home: "h", Original: a, At: fresh}, findings{Home: "h", Sources: b, Original: a}, true},
		"a detached clone":               {findings{Home: "h", Original: a, At: stale}, findings{Home: "h", Sources: b}, true},
		"an adopted former id":           {findings{Home: "h", Sources: a, At: stale}, findings{Home: "h", Sources: []string{"b", "a"}}, true},
	} {
		c.later.At = now
		if got := c.earlier.replacedBy(&c.later, now); got != c.want {
			t.Errorf("%s: replaced is %t, want %t", name, got, c.want)
		}
	}
}
