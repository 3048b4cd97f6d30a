//go:build full

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestListAndActionAgreeOnALateCopyOrSaySo(t *testing.T) {
	t.Parallel()
	const warning = "would select differently"
	o := operated(t)
	published, err := time.Parse(time.RFC3339Nano, o.publishMembers("ann", 1))
	if err != nil {
		t.Fatal(err)
	}
	between := o.publishMembers("nobody", 0)
	topic := mesh.Topic[struct{}]{Type: "member.joined", AggregateType: "member"}
	o.Handle(mesh.Subscribe("sms", topic, mesh.FromOldest, func(context.Context, mesh.Delivery[struct{}]) error {
		return mesh.Permanent(errors.New("no number"))
	}))
	o.Relay(outbox.RelayConfig{})
	o.await("ann-1", "events ls --subscriber sms --status exhausted")

	times := strings.NewReplacer("BEFORE", published.Add(-time.Hour).Format(time.RFC3339), "BETWEEN", between)
	for _, test := range []struct {
		filter                     string
		piped, shown, acted, warns bool
	}{
		{filter: "--consumer sms --since BETWEEN", piped: true, shown: true, acted: true},
		{filter: "--consumer sms --status exhausted --until BETWEEN"},
		{filter: "--consumer sms --status exhausted,running --until BETWEEN", piped: true, shown: true, acted: true, warns: true},
		{filter: "--subscriber sms --since BETWEEN", piped: true, warns: true},
		{filter: "--since BEFORE --until BETWEEN", shown: true, acted: true, warns: true},
		{filter: "--subscriber sms --since BEFORE", piped: true, shown: true, acted: true},
		{filter: "--subscriber sms --until BEFORE"},
		{filter: "--subscriber mail --since BETWEEN"},
	} {
		check := func(command, sign string, inPipe, onTerminal bool) {
			line := "events " + command + " " + times.Replace(test.filter)
			code, out, errs := runCommand(t, strings.Fields(line)...)
			if code != exitOK || strings.Contains(out, sign) != inPipe || strings.Contains(errs, warning) != test.warns {
				t.Errorf("%s in a pipe: want %+v, got exit code %d:\n%s%s", command, test, code, out, errs)
			}
			code, out = screenOf(t, line)
			out = strings.Join(strings.Fields(out), " ")
			if code != exitOK || strings.Contains(out, sign) != onTerminal || strings.Contains(out, warning) != test.warns {
				t.Errorf("%s on a terminal: want %+v, got exit code %d:\n%s", command, test, code, out)
			}
		}
		check("ls", "member.joined", test.piped, test.shown)
		check("ls --export csv", "member.joined", test.piped, test.shown)
		check("skip --dry-run", "1 event would", test.acted, test.acted)
	}
	o.expect(exitOK, "1 event would", "", "events replay --dry-run --consumer sms --since "+between)

	skip := strings.Fields("events skip --yes -o json --subscriber sms --until " + between)
	if code, _, errs := runCommand(t, skip...); code != exitOK || !json.Valid([]byte(errs)) || !strings.Contains(errs, warning) {
		t.Errorf("exit code %d, stderr %q; want 0, and the warning as JSON", code, errs)
	}
	if code, _, errs := runCommand(t, skip...); code != exitOK || errs != "" {
		t.Errorf("exit code %d, stderr %q; want no warning of an event that is skipped already", code, errs)
	}
}
