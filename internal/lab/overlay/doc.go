// Package overlay changes source files for one build, to see whether a test notices.
package overlay
