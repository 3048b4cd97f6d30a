package bus

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

func TestVersionsAreComparedAsNumbers(t *testing.T) {
	for _, c := range []struct {
		version, least string
		want           bool
	}{
		{"2.12.6", "2.12.6", true},
		{"2.12.5", "2.12.6", false},
		{"2.12.10", "2.12.6", true},
		{"2.9.99", "2.12.6", false},
		{"2.15.3", "2.12.6", true},
		{"3.0.0", "2.12.6", true},
		{"1.99.99", "2.12.6", false},
		{"2.12.6-RC.1", "2.12.6", true},
		{"2.12.5-preview.9", "2.12.6", false},
		{"2.13", "2.12.6", true},
		{"2.12", "2.12.6", false},
		{"", "2.12.6", false},
		{"unknown", "2.12.6", false},
	} {
		if got := VersionAtLeast(c.version, c.least); got != c.want {
			t.Errorf("%q at least %q: %v", c.version, c.least, got)
		}
	}
}

func TestUnreachableServerIsToldFromOneThatRefuses(t *testing.T) {
	for err, want := range map[error]bool{
		&jetstream.APIError{ErrorCode: codeNotAvailable}: true, &jetstream.APIError{ErrorCode: codeNotClustered}: false, &meshtype.UnansweredError{}: true,
		jetstream.ErrNoStreamResponse: true, jetstream.ErrStreamNotFound: false,
		context.DeadlineExceeded: true, context.Canceled: false, errors.New("x"): false, &meshtype.TopologyError{}: false, &mesh.FieldError{}: false,
	} {
		if got := Unreachable(fmt.Errorf("wrapped: %w", err)); got != want {
			t.Errorf("%v: %v", err, got)
		}
	}
	if Unreachable(nil) {
		t.Error("nil is unreachable")
	}
}

func TestReplicasThatFindNoServerComeWithAdvice(t *testing.T) {
	for _, c := range []struct {
		code        jetstream.ErrorCode
		description string
		want        string
		passes      bool
	}{
		{codeNoPeers, "no suitable peers for placement", "start the missing servers", true},
		{codeNoPeers, "no suitable peers for placement, peer offline", "start the missing servers", true},
		{codeNoPeers, "no suitable peers for placement, insufficient storage", "raise max_file_store", false},
		{codeNotClustered, "", "set replicas to 1", false},
	} {
		api := &jetstream.APIError{ErrorCode: c.code, Description: c.description}
		if err := ExplainPlacement(api); !errors.Is(err, api) || !strings.Contains(err.Error(), c.want) || Unreachable(err) != c.passes {
			t.Errorf("%d %s: %v, passes: %v", c.code, c.description, err, Unreachable(err))
		}
	}
	api := &jetstream.APIError{ErrorCode: codeNotAvailable}
	if err := ExplainPlacement(api); err != error(api) {
		t.Errorf("%v", err)
	}
}
