// Package advice is the channel for warnings about possible mistakes. Each has a [Code], by which a user who has made no
// mistake turns it off, in a program and in doctor. A warning about work that has failed is no advice.
//
// A check that correct programs often fail runs only [InTest]. To add a code, list it in codes.go and in
// docs/reference/advice.md.
package advice
