//go:build soak

package changes

import (
	"context"
	"encoding/json"
	"flag"
	"maps"
	"math"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
)

var quietFor = flag.Duration("quiet-for", 6*time.Minute, "how long the correct services run; 75m includes the purge of the topic log")

// Two correct services run with retentions of a minute or two, through deploys and restarts of servers. The overview
// reports nothing, apart from a server's outage, and the purges keep up. The log has the size of every table and stream.
func TestSoakCorrectServicesRaiseNoAlarm(t *testing.T) {
	this := buildThis(t, "shop")
	c := newCompany(t, this)
	c.serveFlags = strings.Fields("--retention 1m --topic-retention 1m --stream-retention 1m --inbox-retention 2m")
	c.serviceFlags = []string{"-retention", "1m"}
	c.holdAbove(math.MaxInt32)
	token := execute(t, "", "sh", "-c", `"$0" token create --name test --permission '*' --nats-url "$1" 2>/dev/null`,
		filepath.Join(this.dir, "jetmesh"), c.cluster.URL())
	for _, s := range c.sites() {
		c.deploy(this, s)
	}
	c.awaitOrders(5)

	alarms := func() (found []string) {
		for _, s := range c.sites() {
			if alarm := c.alarm(this, s, token); alarm != "" {
				found = append(found, s.name+": "+alarm)
			}
		}
		return found
	}
	awaitCalm := func() {
		c.awaitOrders(5)
		meshtest.Await(t, "the outage's alarms to end", func() bool { return len(alarms()) == 0 })
	}
	began := time.Now()
	for round := 0; time.Since(began) < *quietFor; round++ {
		s := c.sites()[round/3%2]
		switch round % 3 {
		case 0:
			t.Log("deploy", s.name)
			c.deploy(this, s)
		case 1:
			node := c.cluster.All[round/3%len(c.cluster.All)]
			t.Log("restart NATS", node.Name)
			c.restart(node)
			c.cluster.AwaitCurrent()
			awaitCalm()
		case 2:
			t.Log("restart the Postgres of", s.name)
			c.restart(s.postgres)
			awaitCalm()
		}
		for calm := time.Now(); time.Since(calm) < 2*time.Minute; time.Sleep(5 * time.Second) {
			for _, alarm := range alarms() {
				t.Errorf("false alarm %s into round %d: %s", time.Since(calm).Round(time.Second), round, alarm)
			}
		}
		c.logSizes(time.Since(began))
	}

	c.closeBooks(this)
	purged := []string{"outbox"}
	if *quietFor >= 70*time.Minute { // a new installation keeps its topic log for an hour
		purged = append(purged, "topic_event")
	}
	for _, table := range purged {
		if n := c.number(c.shop, `select count(*) from mesh.`+table+` where created_at < now() - interval '5 minutes'`); n > 0 {
			t.Errorf("%d old rows are left in %s", n, table)
		}
	}
	for _, p := range c.started {
		for _, line := range warning.FindAllString(p.log.String(), -1) {
			t.Log(line)
		}
	}
}

var warning = regexp.MustCompile(`(?m)^.*( WARN | ERROR |"level":"(warn|error)").*$`)

// alarm returns what a site's overview reports, or "" if all is well.
func (c *company) alarm(r release, s *site, token string) string {
	p := c.start(r, "jetmesh", []string{"JETMESH_ADMIN_URL=http://" + s.adminAddresses[0], "JETMESH_TOKEN=" + token}, "overview", "-o", "json")
	<-p.ended
	var overview client.Overview
	if err := json.NewDecoder(strings.NewReader(p.log.String())).Decode(&overview); err != nil {
		return p.log.String()
	}
	if overview.State == client.OverviewStateOk && len(overview.Causes) == 0 {
		return ""
	}
	text := overview.Verdict
	for _, cause := range overview.Causes {
		text += "\n" + cause.Text
	}
	return text
}

func (c *company) restart(server interface {
	Stop() error
	Restart(context.Context) error
}) {
	c.t.Helper()
	if err := server.Stop(); err != nil {
		c.t.Fatal(err)
	}
	if err := server.Restart(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// logSizes logs the rows of jetmesh's tables, and the messages and consumers of the streams.
func (c *company) logSizes(after time.Duration) {
	c.t.Helper()
	sizes := map[string]int{}
	for _, s := range c.sites() {
		for table := range strings.FieldsSeq(c.value(s, `select string_agg(tablename, ' ') from pg_tables where schemaname = 'mesh'`)) {
			sizes[s.name+"."+table] = c.number(s, `select count(*) from mesh.`+table)
		}
	}
	nc := clitest.Must(c.cluster.Connect())(c.t)
	defer nc.Close()
	streams := clitest.Must(jetstream.New(nc))(c.t).ListStreams(c.t.Context())
	for info := range streams.Info() {
		sizes[info.Config.Name] = int(info.State.Msgs)
		sizes[info.Config.Name+".consumers"] = info.State.Consumers
	}
	if err := streams.Err(); err != nil {
		c.t.Fatal(err)
	}
	maps.DeleteFunc(sizes, func(_ string, n int) bool { return n == 0 })
	c.t.Logf("after %s and %d orders: %v", after.Round(time.Second), c.lastOrder(), sizes)
}
