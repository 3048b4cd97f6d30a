package overview

import (
	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
)

// awayCondition has the condition of each server's outage.
var awayCondition = map[string]string{snapshot.PostgresServer: postgresAway, snapshot.NATSServer: natsAway}

// serverCauses adds the servers' states, and a cause for each server that this one cannot use.
func serverCauses(o *draft, snap *snapshot.Snapshot) {
	for _, name := range []string{snapshot.PostgresServer, snapshot.NATSServer} {
		o.Servers = append(o.Servers, snap.ServerState(name))
		since, away := snap.Unreachable[name]
		if !away {
			continue
		}
		c := client.Cause{Kind: "server", Code: client.ServerAway, Text: name + " is unreachable.", NeedsPerson: true, Since: since, Command: "doctor"}
		if name == snapshot.PostgresServer && snap.Denial != "" {
			c.Text = "Postgres refuses this admin server."
			c.Error = snap.Denial
			c.Remedy = sentence(snap.Denial)
		}
		o.add(newCause(awayCondition[name], c))
	}
}

// outageVerdict returns "" if both servers answer.
func outageVerdict(o *draft, snap *snapshot.Snapshot) string {
	switch postgres, nats := o.find(postgresAway), o.find(natsAway); {
	case postgres != nil && nats != nil:
		return "Postgres and NATS are unreachable."
	case nats != nil:
		return nats.Text + " Events are kept in Postgres, and delivered when it is back."
	case postgres != nil && snap.Denial != "":
		return postgres.Text + " Other processes may still work."
	case postgres != nil:
		return postgres.Text + " Nothing new is written or sent."
	case snap.At.IsZero():
		return "The servers have not been checked yet."
	}
	return ""
}
