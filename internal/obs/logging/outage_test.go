package logging

import (
	"io"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
)

func TestOutageOfOneConnectionHidesNoTimeoutOfAnother(t *testing.T) {
	log := zerolog.New(io.Discard).Level(zerolog.WarnLevel)
	first, second := AddNATSConn(), AddNATSConn()
	defer first.Close()
	defer second.Close()
	first.Lost()
	if !Retry(log, nats.ErrTimeout).Enabled() {
		t.Error("a timeout is no warning, although a connection is up")
	}
	second.Lost()
	first.Back()
	if Retry(log, nats.ErrTimeout).Enabled() {
		t.Error("a timeout repeats the warning of the outage")
	}
}
