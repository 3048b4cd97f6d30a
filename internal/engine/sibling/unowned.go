package sibling

// HeaderUnowned is set to "1" on a message that was published while its consumer had only taps and no owner. An owner
// acks such a message without running a handler, and later gets the event from its outbox row. The name is stored in
// messages: renaming it makes owners handle those events twice.
const HeaderUnowned = "mesh-unowned"

// HeaderAfter is set on the messages of an owner with HoldOnFailure: the id of the event that must succeed first, or
// AfterNothing. Both are stored in messages.
const (
	HeaderAfter  = "mesh-after"
	AfterNothing = "-"
)
