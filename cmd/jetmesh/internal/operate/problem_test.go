package operate_test

import (
	"errors"
	"strings"
	"testing"

	"jetmesh/cmd/jetmesh/internal/operate"
)

func TestNobodyIsSentToARecordThatDoesNotExist(t *testing.T) {
	const advice = "look at it"
	for exit, advised := range map[int]bool{operate.ExitConflict: true, operate.ExitNotFound: false} {
		err := operate.WithAdvice(advice, operate.Failed("no", exit))
		if strings.Contains(err.Error(), advice) != advised {
			t.Errorf("exit code %d: got %v, want advice: %t", exit, err, advised)
		}
	}
	if other := errors.New("another"); operate.WithAdvice(advice, other) != other {
		t.Error("another error was changed")
	}
}
