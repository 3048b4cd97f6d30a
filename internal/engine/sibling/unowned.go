package sibling

// HeaderUnowned is set to "1" on a message that was published while its consumer had only taps and no owner. An owner
// acks such a message without running a handler, and later gets the event from its outbox row. The name is stored in
// messages: renaming it makes owners handle those events twice.
const HeaderUnowned = "mesh-unowned"
