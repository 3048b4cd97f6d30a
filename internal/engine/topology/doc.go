// Package topology declares the streams and buckets of a mesh. A [Manager] creates the missing ones, compares the
// others with the declaration, and changes their sizes and replicas. It also checks that the server and the NATS user's
// permissions suit a mesh.
package topology
