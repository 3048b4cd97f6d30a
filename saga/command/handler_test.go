//go:build full

package command_test

import (
	"context"
	"strings"
	"testing"

	"jetmesh/saga/command"
)

func accept[T any](commandType string) command.Handler {
	return command.On("payment", commandType, func(context.Context, command.Delivery[T]) error { return nil })
}

func TestCommandThatLacksAFieldIsRetried(t *testing.T) {
	t.Parallel()
	type optional struct {
		Limit int `json:"limit,omitempty"`
	}
	e := start(t)
	const missing = `field "AmountCents" is missing`
	cases := []struct {
		name          string
		handler       func(string) command.Handler
		payload, want string
	}{
		{"none", accept[struct{ AmountCents int }], `{"cents": 900}`, missing},
		{"pointer", accept[*struct{ AmountCents int }], `{"cents": 900}`, missing},
		{"unexported", accept[struct{ cents int }], `{"cents": 900}`, "has no exported field"},
		{"renamed", accept[struct{ Who, AmountCents int }], `{"who": 1, "cents": 900}`, missing},
		{"omitted", accept[struct{ AmountCents, Cents int }], `{"cents": 900}`, missing},
		{"empty", accept[struct{ AmountCents int }], `{}`, missing},
		{"added", accept[struct{ Cents int }], `{"who": 1, "cents": 900}`, ""},
		{"ignored", accept[struct{}], `{"cents": 900}`, ""},
		{"optional", accept[optional], `{"cents": 900}`, ""},
		{"map", accept[map[string]int], `{"cents": 900}`, ""},
	}
	var handlers, mended []command.Handler
	for _, c := range cases {
		handlers = append(handlers, c.handler(c.name))
		mended = append(mended, accept[optional](c.name))
	}
	_, stop := e.execute(quick(), handlers...)
	var ids []string
	for _, c := range cases {
		cmd := refund()
		cmd.Type = c.name
		cmd.Payload = []byte(c.payload)
		got := e.await(e.enqueue(cmd).ID, "tried", func(c *command.Command) bool { return c.ErrorMessage != "" || c.Status == command.StatusSucceeded })
		if succeeded := got.Status == command.StatusSucceeded; succeeded != (c.want == "") || got.Exhausted || !strings.Contains(got.ErrorMessage, c.want) {
			t.Errorf("%s: got %s, %q; want %q", c.name, got.Status, got.ErrorMessage, c.want)
		}
		ids = append(ids, got.ID)
	}
	stop()
	e.execute(quick(), mended...)
	for _, id := range ids {
		e.await(id, "healed", func(c *command.Command) bool { return c.Status == command.StatusSucceeded })
	}
}
