package natsd

import (
	"errors"
	"fmt"
	"net/url"

	"github.com/nats-io/nats-server/v2/server"
)

// Cluster configures a server's cluster membership. JetStream needs three servers for streams of three replicas.
type Cluster struct {
	Name   string   // the cluster's name, the same for every member
	Port   int      // port for routes from other members, on the same host as the client port
	Routes []string // the members as nats://host:port; may include this server
}

func (c Cluster) apply(opts *server.Options) error {
	if c.Name == "" {
		if c.Port != 0 || len(c.Routes) > 0 {
			return errors.New("no name of the Cluster in the Config")
		}
		return nil
	}
	var errs []error
	need := func(ok bool, what string) {
		if !ok {
			errs = append(errs, fmt.Errorf("a server of cluster %s needs %s in the Config", c.Name, what))
		}
	}
	need(opts.ServerName != "", "a ServerName")
	need(c.Port > 0, "the Cluster's Port")
	need(len(c.Routes) > 0, "the Cluster's Routes")
	opts.Cluster.Name = c.Name
	opts.Cluster.Host = opts.Host
	opts.Cluster.Port = c.Port
	opts.Routes = nil
	for _, route := range c.Routes {
		u, err := url.Parse(route)
		if err == nil && (u.Scheme == "" || u.Port() == "") {
			err = errors.New("it must look like nats://host:port")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("route %q: %w", route, err))
			continue
		}
		opts.Routes = append(opts.Routes, u)
	}
	return errors.Join(errs...)
}
