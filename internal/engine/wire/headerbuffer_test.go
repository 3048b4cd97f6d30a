package wire

import "testing"

// An event's own headers come from a map, so their order differs from one message to the next.
func TestHeadersInChangingOrderDoNotAllocate(t *testing.T) {
	var b HeaderBuffer
	messages := [][]string{{"a", "b", "c"}, {"c", "a"}}
	allocs := testing.AllocsPerRun(100, func() {
		for _, keys := range messages {
			for _, key := range keys {
				b.Set(key, key)
			}
			if h := b.Header(); len(h) != len(keys) || h.Get("a") != "a" || h.Get("c") != "c" {
				t.Errorf("got header %v, want exactly the keys %v with their values", h, keys)
			}
		}
	})
	if allocs > 0 {
		t.Errorf("got %.0f allocations for two headers, want 0", allocs)
	}
}
