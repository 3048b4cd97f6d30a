package ledger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/natsconn"
)

// readTimeout bounds the wait for the answers to requests for many records.
const readTimeout = 10 * time.Second

// readMany reads the records of eventIDs into list. It pipelines the requests over one reply subscription.
func (l *Ledger) readMany(ctx context.Context, subscription string, eventIDs []string, list []Recorded) (err error) {
	// The first read goes through the client, which reports a missing permission at once.
	list[0].Record, list[0].Revision, err = l.Record(ctx, subscription, eventIDs[0])
	if errors.Is(err, meshtype.ErrUnreadable) {
		list[0].Err = err
		err = nil
	}
	if err != nil || len(list) == 1 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	nc := l.JS.Conn()
	subject, inbox := natsconn.Of(l.JS).Route(jetstream.DefaultAPIPrefix+"STREAM.MSG.GET."+l.Stream), nc.NewInbox()
	answers := make(chan *nats.Msg, len(list))
	sub, err := nc.ChanSubscribe(inbox+".*", answers)
	if err != nil {
		return fmt.Errorf("mesh: read failure records: %w", err)
	}
	defer sub.Unsubscribe()
	for i := 1; i < len(list); i++ {
		asked, err := json.Marshal(struct {
			Last string `json:"last_by_subj"`
		}{l.RecordSubject(subscription, eventIDs[i])})
		if err == nil {
			err = nc.PublishRequest(subject, inbox+"."+strconv.Itoa(i), asked)
		}
		if err != nil {
			return fmt.Errorf("mesh: read failure records: %w", err)
		}
	}
	known := make([]bool, len(list))
	for left := len(list) - 1; left > 0; {
		select {
		case <-ctx.Done():
			return fmt.Errorf("mesh: read failure records: %w", ctx.Err())
		case msg := <-answers:
			i, err := strconv.Atoi(strings.TrimPrefix(msg.Subject, inbox+"."))
			if err != nil || i < 1 || i >= len(list) || known[i] {
				continue
			}
			if list[i], err = parseRecordResponse(msg); err != nil {
				return fmt.Errorf("mesh: read failure record of event %s: %w", eventIDs[i], err)
			}
			known[i] = true
			left--
		}
	}
	return nil
}

// parseRecordResponse takes a record out of the server's answer; there may be none.
func parseRecordResponse(msg *nats.Msg) (r Recorded, err error) {
	if msg.Header.Get("Status") == "503" {
		return r, jetstream.ErrJetStreamNotEnabled
	}
	var answer struct {
		Error   *jetstream.APIError `json:"error"`
		Message *struct {
			Sequence uint64 `json:"seq"`
			Header   []byte `json:"hdrs"`
			Data     []byte `json:"data"`
		} `json:"message"`
	}
	switch err := json.Unmarshal(msg.Data, &answer); {
	case err != nil:
		return r, err
	case answer.Error != nil && answer.Error.ErrorCode == jetstream.JSErrCodeMessageNotFound:
		return r, nil
	case answer.Error != nil:
		return r, answer.Error
	case answer.Message == nil:
		return r, errors.New("the server's answer is empty")
	}
	r.Revision = answer.Message.Sequence
	if len(answer.Message.Header) > 0 {
		h, err := nats.DecodeHeadersMsg(answer.Message.Header)
		if err != nil || h.Get("KV-Operation") != "" {
			return r, err // the record was deleted
		}
	}
	if err := json.Unmarshal(answer.Message.Data, &r.Record); err != nil {
		r.Record = nil
		r.Err = fmt.Errorf("mesh: failure record: %w: %w", meshtype.ErrUnreadable, err)
	}
	return r, nil
}
