//go:build !linux

package cputime

import (
	"errors"
	"time"
)

// Of fails on this system.
func Of(int) (time.Duration, error) {
	return 0, errors.New("this system does not report the CPU time of a running process: use Linux")
}

// Own returns 0 on this system.
func Own() time.Duration { return 0 }
