// Package natscluster runs three NATS servers that form a cluster, each a process of its own.
package natscluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
)

// Size is the least that keeps three replicas.
const Size = 3

// Clients need no name, and only the system account tells how the servers are. A client hears of no server that its URL does
// not name: it would go past the proxies of a test.
const config = `
jetstream { max_memory_store: 64MB, max_file_store: 16GB }
cluster { no_advertise: true }
accounts {
  MESH { jetstream: enabled, users: [ { user: mesh, password: mesh } ] }
  SYS { users: [ { user: sys, password: sys } ] }
}
system_account: SYS
no_auth_user: mesh
`

// A Cluster must be closed.
type Cluster struct {
	All  []*Node
	look *nats.Conn // the system account
}

// A Node can be killed, paused, resumed and restarted on its store and ports.
type Node struct {
	*natsd.Child
	Name  string
	Store string // the node's folder; remove it while the node is down to restart the node empty
}

// Start starts servers with empty stores in folders below dir. They may not have formed a cluster yet, see [Cluster.Behind].
// The program must begin with [natsd.MaybeChildMain].
func Start(ctx context.Context, dir string) (*Cluster, error) {
	file := filepath.Join(dir, "nats.conf")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return nil, err
	}
	c := &Cluster{}
	for tries := 0; ; tries++ {
		err := c.start(ctx, dir, file)
		if err == nil {
			break
		}
		c.Close()
		// A port that was free may be taken when its server wants it: then all are chosen anew.
		if tries == 3 || !strings.Contains(err.Error(), "address already in use") {
			return nil, err
		}
	}
	var err error
	if c.look, err = c.Connect(nats.UserInfo("sys", "sys")); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, dir, file string) error {
	var ports [2 * Size]string
	for i := range ports {
		ports[i] = strconv.Itoa(freeport.Take())
	}
	var routes []string
	for _, port := range ports[Size:] {
		routes = append(routes, "nats://"+net.JoinHostPort("127.0.0.1", port))
	}
	c.All = nil
	for i := range Size {
		name := fmt.Sprintf("nats-%d", i+1)
		store := filepath.Join(dir, name)
		child, err := natsd.StartSelf(ctx, "-store", store, "-config", file, "-name", name, "-port", ports[i],
			"-cluster", "test", "-cluster-port", ports[Size+i], "-routes", strings.Join(routes, ","))
		if err != nil {
			return err
		}
		c.All = append(c.All, &Node{child, name, store})
	}
	return nil
}

// Close kills the servers.
func (c *Cluster) Close() {
	if c.look != nil {
		c.look.Close()
	}
	for _, node := range c.All {
		node.Kill()
	}
}

// Connect connects to whichever server is there, and soon to another when it is lost.
func (c *Cluster) Connect(opts ...nats.Option) (*nats.Conn, error) {
	return nats.Connect(c.URL(), append([]nats.Option{nats.MaxReconnects(-1), nats.ReconnectWait(50 * time.Millisecond), nats.ReconnectBufSize(-1),
		nats.PingInterval(time.Second), nats.MaxPingsOutstanding(2)}, opts...)...)
}

// URL lists the addresses of all nodes.
func (c *Cluster) URL() string {
	urls := make([]string, len(c.All))
	for i, node := range c.All {
		urls[i] = node.URL()
	}
	return strings.Join(urls, ",")
}

// Behind says why the cluster is not current. It returns "" once all nodes agree on the JetStream leader and have caught up on every
// stream and durable.
func (c *Cluster) Behind(ctx context.Context) string {
	state, err := c.ask(ctx, "JSZ", Size)
	if err != nil {
		return err.Error()
	}
	for _, s := range state {
		if m := s.Data.Meta; m == nil || m.Leader == "" || m.Leader != state[0].Data.Meta.Leader || m.Size != Size {
			return fmt.Sprintf("%s sees %+v", s.Server.Name, m)
		}
	}
	health, err := c.ask(ctx, "HEALTHZ", Size)
	if err != nil {
		return err.Error()
	}
	for _, h := range health {
		if h.Data.Status != "ok" {
			return fmt.Sprintf("%s: %s %s", h.Server.Name, h.Data.Status, h.Data.Error)
		}
	}
	return ""
}

// Meta returns one server's view of the JetStream leader, or nil if it has none.
func (c *Cluster) Meta(ctx context.Context) (*jetstream.ClusterInfo, error) {
	all, err := c.ask(ctx, "JSZ", 1)
	if err != nil || all[0].Data.Meta == nil {
		return nil, err
	}
	return &all[0].Data.Meta.ClusterInfo, nil
}

// answer of one server about itself.
type answer struct {
	Server struct{ Name string }
	Data   struct {
		Meta *struct {
			jetstream.ClusterInfo
			Size int `json:"cluster_size"`
		} `json:"meta_cluster"`
		Status, Error string
	}
}

// ask asks all servers, and returns the first most answers.
func (c *Cluster) ask(ctx context.Context, what string, most int) ([]answer, error) {
	inbox := c.look.NewInbox()
	sub, err := c.look.SubscribeSync(inbox)
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only with the connection
	if err := c.look.PublishRequest("$SYS.REQ.SERVER.PING."+what, inbox, nil); err != nil {
		return nil, err
	}
	var all []answer
	for len(all) < most {
		msg, err := sub.NextMsgWithContext(ctx)
		if err != nil {
			return nil, fmt.Errorf("%d of %d servers answer %s: %w", len(all), most, what, err)
		}
		var a answer
		if err := json.Unmarshal(msg.Data, &a); err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	return all, nil
}
