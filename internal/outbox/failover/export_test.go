//go:build full

package failover

import "time"

func (w *Watch) SetMaxOutage(d time.Duration) { w.maxOutage = d }
