//go:build unix

package drill

import (
	"encoding/binary"
	"os"
	"time"
)

// stepClock sets how far a process's wall clock is off, in whole seconds. The process sees it at once:
// it has the file mapped.
func stepClock(path string, by time.Duration) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(int64(by/time.Second))), 0)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	return err
}
