package consume

import (
	"testing"

	"github.com/nats-io/nats.go"
)

func TestMetadataIsReadAsTheClientReadsIt(t *testing.T) {
	for _, reply := range []string{
		"$JS.ACK.EVENTS.own_orders.2.30.40.1700000000123456789.5",
		"$JS.ACK._.hash.EVENTS.own_orders.2.30.40.1700000000123456789.5",
		"$JS.ACK.hub.hash.EVENTS.own_orders.2.30.40.1700000000123456789.5.later",
		"$JS.ACK.EVENTS.own_orders.2.30.40.1700000000123456789",
		"$JS.ACK.EVENTS.own_orders.2.30.40.1700000000123456789.5.6",
		"_INBOX.x.2.30.40.50.60",
	} {
		got, err := parseMetadata(reply)
		want, refused := (&nats.Msg{Reply: reply, Sub: new(nats.Subscription)}).Metadata()
		if (err == nil) != (refused == nil) || err == nil && (nats.SequencePair(got.Sequence) != want.Sequence ||
			got.NumDelivered != want.NumDelivered || !got.Timestamp.Equal(want.Timestamp)) {
			t.Errorf("%s: %+v, %v; want %+v, %v", reply, got, err, want, refused)
		}
	}
}
