package natsrights

import "strings"

// An ack's subject has a short and a long form. A server with the feature flag js_ack_fc_v2 asks for the long one, and
// accepts both:
//
//	$JS.ACK.<stream>.<durable>.<five numbers>
//	$JS.ACK.<domain>.<account hash>.<stream>.<durable>.<five numbers>
const (
	ackPrefix     = "$JS.ACK."
	longAckTokens = 11
)

// LongAck returns the permission for a durable's acks in the long form. durable may be "*". The pattern spells out the
// numbers, or it would also match the short form of any other stream.
func LongAck(stream, durable string) string {
	return ackPrefix + "*.*." + stream + "." + durable + ".*.*.*.*.>"
}

// IsLongAck reports whether a subject or a permission is an ack in the long form.
func IsLongAck(subject string) bool {
	return strings.HasPrefix(subject, ackPrefix) && strings.Count(subject, ".")+1 >= longAckTokens
}
