package roster

import (
	"fmt"
	"strings"
)

// MaxConnectionHolders bounds [ConnectionHolders].
const MaxConnectionHolders = 5

// A ConnectionHolder has some of the connections that the handlers of a [Process] share.
type ConnectionHolder struct {
	Subscription string `json:"subscription,omitempty"` // "" for the undos of sagas
	Failing      bool   `json:"failing,omitempty"`      // the calls are those of its failing tenants
	Connections  int    `json:"connections"`
}

// ConnectionHolders has the largest holder first.
type ConnectionHolders []ConnectionHolder

// String returns a text such as "billing (2), failing tenants of mail (1)".
func (holders ConnectionHolders) String() string {
	var parts []string
	for _, h := range holders {
		name := h.Subscription
		switch {
		case name == "":
			name = "undos of sagas"
		case h.Failing:
			name = "failing tenants of " + name
		}
		parts = append(parts, fmt.Sprintf("%s (%d)", name, h.Connections))
	}
	return strings.Join(parts, ", ")
}
