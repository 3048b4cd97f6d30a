//go:build !unix

package natsd

import (
	"errors"
	"os"
)

// Pause is not possible on this system.
func (c *Child) Pause() error { return errors.ErrUnsupported }

// Resume is not possible on this system.
func (c *Child) Resume() error { return errors.ErrUnsupported }

// LameDuck is not possible on this system.
func (c *Child) LameDuck() error { return errors.ErrUnsupported }

func lameDuckSignals() <-chan os.Signal { return nil }

func resume(*os.Process) error { return nil }
