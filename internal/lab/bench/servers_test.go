package bench

import (
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestMain(m *testing.M) {
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

func TestAckOfABatchIsRead(t *testing.T) {
	for data, want := range map[string]string{
		`{"stream":"S","seq":3,"batch":"x","count":3}`:                      "",
		`{"stream":"S","seq":3,"batch":"x","count":2}`:                      "a batch of 3 messages was stored as 2",
		`{"error":{"code":400,"err_code":10176,"description":"not whole"}}`: "not whole",
		``: "503",
	} {
		last, err := batchAck(&nats.Msg{Subject: "_INBOX.x.3", Header: nats.Header{"Status": {"503"}}, Data: []byte(data)})
		if (err == nil) != (want == "") || err == nil && last != 3 || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", data, err, want)
		}
	}
}
