package natsrights

// InboxOf is the prefix of the subjects on which a role's user may receive replies.
func InboxOf(user string) string { return "_INBOX_" + user }

// TrimCounter is the name of the consumer that counts the events that taps will miss when the stream is trimmed. It is
// the only consumer that a relay may create in the events stream, so relays of several outboxes take turns.
const TrimCounter = "trim_counter"
