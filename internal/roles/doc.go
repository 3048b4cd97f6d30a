// Package roles builds the long-running parts of jetmesh for the four programs that combine them: `jetmesh serve`,
// `jetmesh dev`, package service and package embedded. Each program brings its connections, and decides the order in which
// its roles start and stop.
package roles
