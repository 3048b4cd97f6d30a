//go:build full

package consoletest

import "testing"

func TestMapAndTopicShowFieldsWithTheirReaders(t *testing.T) {
	t.Parallel()
	b := newTab(t, serveTopics(t).base, desk)
	for _, path := range []string{"/map?type=order.placed", "/topics/order.placed"} {
		b.open(path)
		b.sees("Cents integer loyalty, mail")
		b.sees("Writers may send more.")
	}
	b.open("/topics/order.viewed")
	b.sees("No fields are known.")
}
