package sibling

// HeaderUnowned is set on a stored message that an old release has sent while its consumer had no owner. An owner skips it,
// and gets the event from its row.
const HeaderUnowned = "mesh-unowned"
