package mesh

import (
	"sync"
	"time"
)

// A clock estimates the server's time: its last reported time plus the monotonic time elapsed since. Timestamps that
// processes share, such as when a retry is due, use it because machines' wall clocks differ and can jump.
type clock struct {
	mu         sync.Mutex
	serverTime time.Time // last time that the server reported; zero before the first report
	syncedAt   time.Time // local monotonic time of that report
}

func (c *clock) set(serverTime time.Time) {
	if serverTime.IsZero() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serverTime = serverTime
	c.syncedAt = time.Now()
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.serverTime.IsZero() {
		return time.Now()
	}
	return c.serverTime.Add(time.Since(c.syncedAt))
}
