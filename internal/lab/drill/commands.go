//go:build unix

package drill

import "jetmesh/internal/lab/drill/workload"

// checkCommands checks the compensation commands. Repeated executions are allowed, for example after NATS loses its
// store.
func (o *oracle) checkCommands() {
	if len(o.e.Commands) == 0 {
		o.addFinding("command", "", "none was committed")
	}
	committed, executed := map[string]bool{}, map[string]bool{}
	for _, c := range o.e.Commands {
		committed[c.ID] = true
	}
	phantoms := map[string]bool{}
	for _, entry := range o.e.Journal {
		switch there := committed[entry.EventID]; entry.Kind {
		case workload.Enqueued:
			if !there {
				o.addFinding("command", entry.EventID, "was committed by %s and is not there", entry.Process)
			}
		case workload.Executing:
			if !there && !phantoms[entry.EventID] {
				phantoms[entry.EventID] = true
				o.addFinding("command", entry.EventID, "was executed by %s and never committed", entry.Process)
			}
		case workload.Executed:
			executed[entry.EventID] = true
		}
	}
	for _, c := range o.e.Commands {
		switch {
		case !executed[c.ID]:
			o.addFinding("command", c.ID, "was never executed with success (its row: %+v)", c)
		case c.Status != "" && !(c.Status == "dispatched" && c.Ended):
			o.addFinding("command", c.ID, "was executed, and its outbox does not know (its row: %+v)", c)
		}
	}
}
