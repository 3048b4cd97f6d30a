package remote

import "testing"

func TestWaitForCopiesReplacesALaterWarningOnlyWithItsOwn(t *testing.T) {
	later := missingCopies{3, "published meanwhile"}
	for _, c := range []struct {
		wait *missingCopies
		want missingCopies
	}{
		{nil, later},
		{&missingCopies{}, later},
		{&missingCopies{8, "no relay"}, missingCopies{8, "no relay"}},
	} {
		got := later
		c.wait.replace(&got.events, &got.warning)
		if got != c.want {
			t.Errorf("after the wait %+v: got %+v, want %+v", c.wait, got, c.want)
		}
	}
}
