//go:build full && unix

package saga_test

import (
	"os"
	"os/signal"
	"syscall"
)

// stopSelf returns once the process was told to go on. The signal may reach another thread first, and the caller would run on for a moment.
func stopSelf(p *os.Process) {
	goOn := make(chan os.Signal, 1)
	signal.Notify(goOn, syscall.SIGCONT)
	defer signal.Stop(goOn)
	p.Signal(syscall.SIGSTOP)
	<-goOn
}
