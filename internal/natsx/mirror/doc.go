// Package mirror keeps an in-memory copy of a stream or KV bucket, and knows how fresh the copy is.
//
// The owner of a [Mirror] defines the copy's type and applies each message to it. The mirror follows the source until
// the connection is closed, and keeps a second copy while the source is read from its start, so that readers never see
// a half-loaded one:
//
//	the source is read from its start   a new, empty copy becomes the Target; Data is still the old copy
//	a message arrives                   the owner applies it to the Target
//	all stored messages have arrived    the owner calls Synced: the Target becomes Data, and AsOf advances
package mirror
