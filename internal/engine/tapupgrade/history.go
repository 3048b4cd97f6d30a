package tapupgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/hookstream"
)

// copyFailures fills the log of failed requests from the log of all, if the old release has not kept it.
func (c *Conversion) copyFailures(ctx context.Context) error {
	names, hooks := c.bus.Names, hookstream.Of(c.bus.Names)
	failures, err := c.bus.JS.Stream(ctx, hooks.Failures())
	if err != nil {
		return err
	}
	var copied uint64 // the sequence of the latest attempt that an interrupted conversion has copied
	if last := failures.CachedInfo().State.LastSeq; last > 0 {
		msg, err := failures.GetMsg(ctx, last)
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		seq, isCopy := strings.CutSuffix(msg.Header.Get(jetstream.MsgIDHeader), wire.ConvertedSuffix)
		if !isCopy {
			return nil
		}
		copied, _ = strconv.ParseUint(seq, 10, 64)
	}
	var failed error
	err = streamread.Source{JS: c.bus.JS, Stream: names.AttemptsStream(), Subject: names.AttemptSubject("*")}.Between(ctx, copied+1, 0, func(msg *streamread.Message) bool {
		var attempt struct{ Succeeded bool }
		if json.Unmarshal(msg.Data, &attempt) == nil && !attempt.Succeeded {
			failed = c.bus.JS.PublishWithRetry(ctx, &nats.Msg{
				Subject: hooks.FailureSubject(strings.TrimPrefix(msg.Subject, names.AttemptSubject(""))),
				Header:  nats.Header{jetstream.MsgIDHeader: {fmt.Sprint(msg.Seq, wire.ConvertedSuffix)}},
				Data:    msg.Data,
			})
		}
		return failed == nil
	})
	return errors.Join(err, failed)
}
