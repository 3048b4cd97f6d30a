package sibling

// HeaderNoRow is set to "1" on the message of a failed event whose outbox row is gone. The owner must keep the message
// unacked until the event's retry. The name is stored in messages.
const HeaderNoRow = "mesh-no-row"
