package natsconn

import (
	"sync"
	"time"

	"jetmesh/internal/obs/logging"
)

// An outage lasts while any of the process's connections to one address is lost.
type outage struct {
	address string
	began   time.Time
	lost    int // connections
	back    func()
}

var outages = struct {
	sync.Mutex
	byAddress map[string]*outage
}{byAddress: map[string]*outage{}}

// joinOutage counts a lost connection.
func joinOutage(address string) (o *outage, first bool) {
	outages.Lock()
	defer outages.Unlock()
	o = outages.byAddress[address]
	if o == nil {
		o = &outage{address: address, began: time.Now(), back: logging.NATSAway()}
		outages.byAddress[address] = o
	}
	o.lost++
	return o, o.lost == 1
}

// leave counts a connection that is restored or closed. o may be nil.
func (o *outage) leave() (last bool) {
	if o == nil {
		return false
	}
	outages.Lock()
	defer outages.Unlock()
	o.lost--
	if o.lost > 0 {
		return false
	}
	delete(outages.byAddress, o.address)
	o.back()
	return true
}
