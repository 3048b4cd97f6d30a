package sibling

// HeaderUnowned is set to "1" on a message that was published while only taps took its consumer. An owner acks it without
// running a handler, and gets the event from its row. Stored messages have this name: renaming it makes owners handle them twice.
const HeaderUnowned = "mesh-unowned"
