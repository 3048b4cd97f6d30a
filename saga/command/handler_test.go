//go:build full

package command_test

import (
	"context"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/testkit/logtest"
	"jetmesh/saga/command"
)

func accept[T any](commandType string) command.Handler {
	return command.On("payment", commandType, func(context.Context, command.Delivery[T]) error { return nil })
}

func TestPayloadWithOtherFieldsIsRefusedOrLogged(t *testing.T) {
	t.Parallel()
	type optional struct {
		Limit int `json:"limit,omitempty"`
	}
	e := start(t)
	var log logtest.Log
	e.log = zerolog.New(&log)
	cases := []struct {
		name            string
		handler         func(string) command.Handler
		payload         string
		refused, logged bool
	}{
		{"none", accept[struct{ AmountCents int }], `{"cents": 900}`, true, false},
		{"pointer", accept[*struct{ AmountCents int }], `{"cents": 900}`, true, false},
		{"unexported", accept[struct{ cents int }], `{"cents": 900}`, true, false},
		{"renamed", accept[struct{ Who, AmountCents int }], `{"who": 1, "cents": 900}`, false, true},
		{"added", accept[struct{ Cents int }], `{"who": 1, "cents": 900}`, false, false},
		{"omitted", accept[struct{ Who, Cents int }], `{"cents": 900}`, false, false},
		{"empty", accept[struct{ Cents int }], `{}`, false, false},
		{"ignored", accept[struct{}], `{"cents": 900}`, false, false},
		{"optional", accept[optional], `{"cents": 900}`, false, false},
		{"map", accept[map[string]int], `{"cents": 900}`, false, false},
	}
	var handlers []command.Handler
	for _, c := range cases {
		handlers = append(handlers, c.handler(c.name))
	}
	e.execute(quick(), handlers...)
	for _, c := range cases {
		cmd := refund()
		cmd.Type = c.name
		cmd.Payload = []byte(c.payload)
		got := e.await(e.enqueue(cmd).ID, "done", func(c *command.Command) bool { return c.Exhausted || c.Status == command.StatusSucceeded })
		if refused := strings.Contains(got.ErrorMessage, "none of its fields"); refused != c.refused || got.Exhausted != c.refused {
			t.Errorf("%s: got %s, %q; want refused %v", c.name, got.Status, got.ErrorMessage, c.refused)
		}
		if logged := log.Has(`"warn"`, got.ID, "may have been renamed", "AmountCents"); logged != c.logged {
			t.Errorf("%s: got a warning %v, want %v", c.name, logged, c.logged)
		}
	}
}
