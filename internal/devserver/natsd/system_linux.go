package natsd

import (
	"bytes"
	"fmt"
	"os"
)

// isStopped reports whether the process is in the stopped state. SIGSTOP takes a moment to take effect.
func isStopped(pid int) bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	// The format is "pid (name) state ...", where name may contain any character.
	_, after, _ := bytes.Cut(text[max(0, bytes.LastIndexByte(text, ')')):], []byte(" "))
	return bytes.HasPrefix(after, []byte("T"))
}
