// Package slowlock has a lock that may be held during a request to a server.
//
// A goroutine that waits for a sync.Mutex stops the clock of a test on fake time, so the holder's request could never
// time out. This lock waits on a channel. Use a sync.Mutex everywhere else.
package slowlock
