// Package deadletter writes exhausted events to the stream MESH_DEAD, and lists, counts and discards them there. A dead
// letter is the event's message, with further headers that say why it failed.
package deadletter
