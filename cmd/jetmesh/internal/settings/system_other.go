//go:build !unix

package settings

import (
	"errors"
	"io/fs"
)

// This system has neither process groups nor Unix permissions, so commands never use a running dev.

func startedAtPrompt(map[string]string) bool { return false }

func checkOwner(string, fs.FileInfo) error { return errors.ErrUnsupported }
