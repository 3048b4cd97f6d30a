package sibling

// HeaderUnowned is set on a stored message that an old release has sent while its consumer had no owner. An owner skips it,
// and gets the event from its row.
const HeaderUnowned = "mesh-unowned"

// HeaderAfter is set on the messages of an owner with HoldOnFailure: the id of the event that must succeed first, or
// AfterNothing. Both are stored in messages.
const (
	HeaderAfter  = "mesh-after"
	AfterNothing = "-"
)
