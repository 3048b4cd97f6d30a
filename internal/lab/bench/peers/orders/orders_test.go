package orders

import "testing"

func TestOrdersHaveTheirSize(t *testing.T) {
	for _, size := range []int{MinSize, 300, 301, 1400, 4000, 64_000} {
		for _, o := range OfSize(size) {
			if got := len(JSON(o)); got != size {
				t.Fatalf("got %d bytes, want %d", got, size)
			}
		}
	}
}
