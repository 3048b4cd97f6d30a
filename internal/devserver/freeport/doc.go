// Package freeport reserves TCP ports for servers that must be able to restart on the same port, even while other test
// processes look for free ports.
package freeport
