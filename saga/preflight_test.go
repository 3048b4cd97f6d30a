package saga_test

import (
	"context"
	"math/big"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/saga"
)

func idle[A, R, T any](code string) saga.Action[A, R, T] {
	return saga.Action[A, R, T]{
		Code:       code,
		Forward:    func(context.Context, saga.Key, A, R) (answer T, err error) { return answer, nil },
		Compensate: func(context.Context, saga.Key, R, *T) error { return nil },
	}
}

type writeOnly struct{ N int }

func (writeOnly) MarshalText() ([]byte, error) { return []byte("one"), nil }

func registerAnswer[T any]() error {
	return saga.Register(new(saga.Registry), idle[*order, thing, T]("a"))
}

func TestRegisterRefusesTypesAndNamesThatCannotWork(t *testing.T) {
	t.Parallel()
	type tree struct {
		answer
		Children []*tree
		At       time.Time
		Sums     map[netip.Addr]*big.Int
		Extra    any
		Done     chan int `json:"-"`
	}
	for i, err := range []error{registerAnswer[tree](), registerAnswer[struct{}](), registerAnswer[[]byte](), registerAnswer[uuid.UUID](), registerAnswer[any]()} {
		if err != nil {
			t.Errorf("valid type %d: got %v, want no error", i+1, err)
		}
	}
	_, listed := saga.New(saga.Config{Service: "a/b", Actions: saga.Actions{nil, idle[*order, strings.Builder, int]("a")}})
	for says, err := range map[string]error{
		".Done is a chan":                  registerAnswer[[]struct{ Done chan int }](),
		".Err is an interface":             registerAnswer[*struct{ Err error }](),
		"has no exported field":            registerAnswer[strings.Builder](),
		"keys of type float64":             registerAnswer[map[float64]int](),
		"written but not read back":        registerAnswer[writeOnly](),
		"embeds a pointer":                 registerAnswer[struct{ *answer }](),
		"without a NUL":                    saga.Register(new(saga.Registry), idle[*order, thing, int]("a\x00")),
		"is not an Aggregate":              saga.Register(new(saga.Registry), idle[order, thing, int]("a")),
		"Registry is nil":                  saga.Register(nil, idle[*order, thing, int]("a")),
		"action 1 of Actions is nil":       listed,
		"the requirement does not survive": listed,
		"Pool is missing":                  listed,
		"Service must be":                  listed,
	} {
		expectError(t, "Register", err, says)
	}
}
