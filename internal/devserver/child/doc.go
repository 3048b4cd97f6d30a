// Package child starts server processes that the terminal's Ctrl-C does not reach and that, on Linux, do not outlive
// their parent.
package child
