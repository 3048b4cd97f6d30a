// Package jetmesh holds the files that the binary embeds.
package jetmesh
