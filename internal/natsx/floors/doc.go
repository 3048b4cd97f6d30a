// Package floors declares the keys of the bucket mesh-floors. They are stored, so none may change.
//
// A durable's checkpoint is stored under the durable's name, a key of one token. Every other key needs a second token,
// or its document is taken for a checkpoint. The keys of topics are the exception, because a relay's NATS
// user may write only keys of one token; see package subscribers.
package floors
