//go:build unix

package drill

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/drill/workload"
)

// start starts a process behind proxies of its own.
func (d *drill) start(name, exe string, args ...string) error {
	env := []string{clockVariable + "=" + d.clock(name), fmt.Sprint(workload.SeedVariable, "=", d.cfg.Seed), "PGAPPNAME=" + name}
	if err := stepClock(d.clock(name), 0); err != nil {
		return err
	}
	for server, variable := range map[string]string{natsServer: "JETMESH_NATS_URL", postgresServer: "JETMESH_DATABASE_URL"} {
		urls, err := d.servers.urls(server)
		if err != nil {
			return err
		}
		var through []string
		for _, u := range urls {
			l, err := newLink(name+"/"+server, u.Host)
			if err != nil {
				return err
			}
			d.links[name+"/"+server] = append(d.links[name+"/"+server], l)
			u.Host = l.address()
			if server == postgresServer {
				u.Path = databaseOf(name)
			}
			through = append(through, u.String())
		}
		env = append(env, variable+"="+strings.Join(through, ","))
	}
	p := newProcess(d.dir, name, exe, args, env)
	d.processes[name] = p
	return p.start()
}

func (d *drill) topologyFlags() []string {
	return []string{"--max-bytes", fmt.Sprint(topology.MaxBytes), "--replicas", fmt.Sprint(d.cfg.Cluster)}
}

var backupKey = base64.StdEncoding.EncodeToString([]byte("the backup key of a drill's mesh"))

// startServing starts the processes of jetmesh serve, and the handlers.
func (d *drill) startServing(worker string) error {
	var errs []error
	serve := func(name string, flags ...string) {
		errs = append(errs, d.start(name, d.jetmesh, slices.Concat([]string{"serve"}, d.topologyFlags(), allowReceiver, flags)...))
	}
	for _, name := range relays {
		serve(name, "--claim-timeout", claimTimeout.String())
	}
	for _, name := range admins {
		d.adminAddresses[name] = fmt.Sprintf("127.0.0.1:%d", freeport.Take())
		serve(name, "--roles", "admin", "--admin-listen", d.adminAddresses[name], "--backup-key", backupKey)
	}
	for _, name := range senders {
		serve(name, "--roles", "webhook")
	}
	for _, name := range handlers {
		ownLimits := fmt.Sprint("-own-limits=", name == handlerWithOwnLimits)
		errs = append(errs, d.start(name, worker, "-role", "handler", "-name", name, "-journal", d.journal(name), ownLimits,
			"-owner-file", d.ownerFile(), "-subscribers", d.dir))
	}
	return errors.Join(errs...)
}

// startWorkers starts the processes that write events.
func (d *drill) startWorkers(worker string) error {
	var errs []error
	for _, name := range writers {
		rate := fmt.Sprint(d.cfg.Rate / float64(len(writers)))
		late := fmt.Sprint("-late=", databaseOf(name) == secondDB) // only in the database that is never truncated, or the owner would miss events
		errs = append(errs, d.start(name, worker, "-role", "writer", "-name", name, "-journal", d.journal(name), "-rate", rate, late))
	}
	for _, name := range platforms {
		errs = append(errs, d.start(name, worker, "-role", "platform", "-name", name, "-journal", d.journal(name)))
	}
	for _, name := range customers {
		errs = append(errs, d.start(name, worker, "-role", "customers", "-name", name, "-journal", d.journal(name), "-rate", fmt.Sprint(d.cfg.Rate/customerRateDivisor)))
	}
	return errors.Join(errs...)
}
