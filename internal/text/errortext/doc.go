// Package errortext makes the text of a user's error safe to store, log and send.
package errortext
