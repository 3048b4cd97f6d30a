//go:build full

package embedded

import "time"

// ShortenLease divides the times of the server's lease by four.
func (s *Server) ShortenLease() {
	s.times = leaseTimes{renew: 250 * time.Millisecond, trust: defaultTimes.trust / 4, expiry: defaultTimes.expiry / 4}
}

// ShortenPatience makes the server report a conflict after a second.
func (s *Server) ShortenPatience() { s.patience = time.Second }
