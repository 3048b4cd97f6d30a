package direct

import (
	"context"
	"testing"

	"jetmesh/internal/engine/meshtype"
)

func TestStreamThatDoesNotAnswerIsNotCalledMisconfigured(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"1 of 2 streams and buckets have failed, see above":       context.DeadlineExceeded,
		"1 of 2 streams and buckets are misconfigured, see above": &meshtype.TopologyError{},
	} {
		if got := streamsError([]meshtype.StreamState{{}, {Err: err}}, err); got.Error() != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
