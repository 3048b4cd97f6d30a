package natsrights

import "testing"

func TestPatternsCoverSubjects(t *testing.T) {
	for _, c := range []struct {
		pattern, subject string
		covers, overlaps bool
	}{
		{">", "a.b", true, true}, {"a.>", "a.b.>", true, true}, {"a.>", "a", false, false}, {"a.*", "a.b", true, true}, {"a.*", "a.>", false, true},
		{"a.b", "a.*", false, true}, {"a.*.c", "a.*.c", true, true}, {"a.b", "a.c", false, false}, {"a.b", "a.b.c", false, false}, {"*.*", "a.b", true, true},
	} {
		if covers(c.pattern, c.subject) != c.covers || overlaps(c.pattern, c.subject) != c.overlaps {
			t.Errorf("%s, %s: covers %v, overlaps %v; want %v, %v", c.pattern, c.subject, covers(c.pattern, c.subject), overlaps(c.pattern, c.subject), c.covers, c.overlaps)
		}
	}
	r := Rights{Allow: []string{"a.>"}, Deny: []string{"a.secret.*"}}
	for subject, want := range map[string]bool{"a.b": true, "a.>": false, "a.secret.x": false, "b": false} {
		if r.AllowsAll(subject) != want {
			t.Errorf("%s: %v", subject, !want)
		}
	}
}
