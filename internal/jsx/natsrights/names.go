package natsrights

// InboxOf is the prefix of the subjects on which a role's user may receive replies.
func InboxOf(user string) string { return "_INBOX_" + user }

// TrimCounter is the name of the consumer that counts for a trim: a relay may make that one in the
// events stream, and no other. Relays of several outboxes take turns.
const TrimCounter = "trim_counter"
