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

// Size is the number of servers: the minimum for three replicas.
const Size = 3

// config lets clients connect without credentials, and adds a system account for querying the servers' state.
// no_advertise keeps clients from discovering other servers, which would bypass a test's proxies.
const config = `
jetstream { max_memory_store: 64MB, max_file_store: 16GB }
cluster { no_advertise: true }
lame_duck_grace_period: "2s"
accounts {
  MESH { jetstream: enabled, users: [ { user: mesh, password: mesh } ] }
  SYS { users: [ { user: sys, password: sys } ] }
}
system_account: SYS
no_auth_user: mesh
`

// A Cluster is a running cluster of NATS servers. The caller must call Close.
type Cluster struct {
	All []*Node
	sys *nats.Conn // connected to the system account
}

// A Node is one server of a cluster. It can be killed, paused, resumed, and restarted with the same store and ports.
type Node struct {
	*natsd.Child
	Name  string
	Store string // the node's folder; remove it while the node is down to restart the node empty
}

// Start starts the servers with empty stores in folders below dir. They may not have formed a cluster yet when it
// returns; see [Cluster.Behind]. The program must call [natsd.MaybeChildMain] first.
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
		// Another program may take a port before its server binds it. In that case, retry with new ports.
		if tries == 3 || !strings.Contains(err.Error(), "address already in use") {
			return nil, err
		}
	}
	var err error
	if c.sys, err = c.Connect(nats.UserInfo("sys", "sys")); err != nil {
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
	if c.sys != nil {
		c.sys.Close()
	}
	for _, node := range c.All {
		node.Kill()
	}
}

// Connect connects to any running server. The connection fails over quickly if that server is lost.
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

// Behind describes why the cluster has not caught up. It returns "" once all nodes agree on the JetStream leader and
// have caught up on every stream and durable.
func (c *Cluster) Behind(ctx context.Context) string {
	state, err := c.pingServers(ctx, "JSZ", Size)
	if err != nil {
		return err.Error()
	}
	for _, s := range state {
		if m := s.Data.Meta; m == nil || m.Leader == "" || m.Leader != state[0].Data.Meta.Leader || m.Size != Size {
			return fmt.Sprintf("%s sees %+v", s.Server.Name, m)
		}
	}
	health, err := c.pingServers(ctx, "HEALTHZ", Size)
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
	all, err := c.pingServers(ctx, "JSZ", 1)
	if err != nil || all[0].Data.Meta == nil {
		return nil, err
	}
	return &all[0].Data.Meta.ClusterInfo, nil
}

// serverReport is one server's response to a JSZ or HEALTHZ request.
type serverReport struct {
	Server struct{ Name string }
	Data   struct {
		Meta *struct {
			jetstream.ClusterInfo
			Size int `json:"cluster_size"`
		} `json:"meta_cluster"`
		Status, Error string
	}
}

// pingServers sends a monitoring request to all servers, and returns the first n responses.
func (c *Cluster) pingServers(ctx context.Context, what string, n int) ([]serverReport, error) {
	inbox := c.sys.NewInbox()
	sub, err := c.sys.SubscribeSync(inbox)
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only with the connection
	if err := c.sys.PublishRequest("$SYS.REQ.SERVER.PING."+what, inbox, nil); err != nil {
		return nil, err
	}
	var all []serverReport
	for len(all) < n {
		msg, err := sub.NextMsgWithContext(ctx)
		if err != nil {
			return nil, fmt.Errorf("%d of %d servers answer %s: %w", len(all), n, what, err)
		}
		var a serverReport
		if err := json.Unmarshal(msg.Data, &a); err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	return all, nil
}
