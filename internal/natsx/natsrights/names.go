package natsrights

// InboxOf is the prefix of the subjects on which a role's user may receive replies.
func InboxOf(user string) string { return "_INBOX_" + user }
