// Package typedocs describes event types from the shapes that processes store: their fields with the readers of each,
// their JSON Schemas, and the mesh as an AsyncAPI document.
//
// A writer's shape describes its type fully. Most writers store none, because they have no connection to NATS. Such a
// type is described by the fields that its readers use, none of which is promised to be present.
package typedocs
