//go:build unix

package drill

import (
	"encoding/binary"
	"os"
	"time"
)

// stepClock sets the offset of a process's wall clock, in whole seconds. It takes effect at once, because the process
// has the file memory-mapped.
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
