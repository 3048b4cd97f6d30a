// Package bounds holds the limits and defaults that package mesh and the engine share, and the tests of names and
// texts against them. It is the engine's lowest layer.
package bounds
