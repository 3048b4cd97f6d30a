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

const clockWarning = "would select differently"

// withLateCopy has an exhausted event of sms, which was published before the time between, and copied after it.
func withLateCopy(t *testing.T) (o *operatedMesh, published time.Time, between string) {
	o = operated(t)
	published, err := time.Parse(time.RFC3339Nano, o.publishMembers("ann", 1))
	if err != nil {
		t.Fatal(err)
	}
	between = o.publishMembers("nobody", 0)
	topic := mesh.Topic[struct{}]{Type: "member.joined", AggregateType: "member"}
	o.Handle(mesh.Handle(topic.Subscriber("sms", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error {
		return mesh.Permanent(errors.New("no number"))
	}))
	o.Relay(outbox.RelayConfig{})
	o.await("ann-1", "events ls --subscriber sms --status exhausted")
	return o, published, between
}

//test:slow
func TestListAndActionAgreeOnALateCopyOrSaySo(t *testing.T) {
	t.Parallel()
	o, published, between := withLateCopy(t)
	times := strings.NewReplacer("BEFORE", published.Add(-time.Hour).Format(time.RFC3339), "BETWEEN", between)
	for _, test := range []struct {
		filter                     string
		piped, shown, acted, warns bool
	}{
		{filter: "--subscriber sms --status exhausted --until BETWEEN", shown: true, acted: true, warns: true},
		{filter: "--subscriber sms --status exhausted,running --until BETWEEN", piped: true, shown: true, acted: true, warns: true},
		{filter: "--subscriber sms --since BETWEEN", piped: true, warns: true},
		{filter: "--since BEFORE --until BETWEEN", shown: true, acted: true, warns: true},
		{filter: "--subscriber sms --since BEFORE", piped: true, shown: true, acted: true},
		{filter: "--subscriber sms --until BEFORE"},
		{filter: "--subscriber mail --since BETWEEN"},
	} {
		check := func(command, sign string, inPipe, onTerminal bool) {
			line := "events " + command + " " + times.Replace(test.filter)
			code, out, errs := runCommand(t, strings.Fields(line)...)
			if code != exitOK || strings.Contains(out, sign) != inPipe || strings.Contains(errs, clockWarning) != test.warns {
				t.Errorf("%s in a pipe: want %+v, got exit code %d:\n%s%s", command, test, code, out, errs)
			}
			code, out = screenOf(t, line)
			out = strings.Join(strings.Fields(out), " ")
			if code != exitOK || strings.Contains(out, sign) != onTerminal || strings.Contains(out, clockWarning) != test.warns {
				t.Errorf("%s on a terminal: want %+v, got exit code %d:\n%s", command, test, code, out)
			}
		}
		check("ls", "member.joined", test.piped, test.shown)
		check("ls --export csv", "member.joined", test.piped, test.shown)
		check("skip --dry-run", "1 event would", test.acted, test.acted)
	}
	o.expect(exitOK, "1 event would", "", "events replay --dry-run --subscriber sms --until "+between)

	warningOf := func(line string) string {
		var answer struct{ Warning string }
		code, out, errs := runCommand(t, strings.Fields("events "+line+" -o json --subscriber sms --until "+between)...)
		if err := json.Unmarshal([]byte(out), &answer); err != nil || code != exitOK || errs != "" {
			t.Errorf("%s: want one document and nothing on stderr, got exit code %d:\n%s%s", line, code, out, errs)
		}
		return answer.Warning
	}
	for _, line := range []string{"ls", "ls --all", "skip --dry-run", "skip --dry-run --all-outboxes", "skip --yes"} {
		if got := warningOf(line); !strings.Contains(got, clockWarning) {
			t.Errorf("%s: the answer has the warning %q", line, got)
		}
	}
	if got := warningOf("skip --yes"); got != "" {
		t.Errorf("got %q; want no warning of an event that is skipped already", got)
	}
}
