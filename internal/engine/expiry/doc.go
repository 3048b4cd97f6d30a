// Package expiry tells the holder of a lease when the lease has expired, even if the machine was suspended or its wall
// clock was set back.
package expiry
