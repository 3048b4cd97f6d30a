//go:build unix

package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/retry"
)

const (
	alarmInterval  = 2 * time.Second
	commandTimeout = 2 * time.Minute
)

// A terminal runs an operator's commands on one database.
type terminal struct {
	jetmesh string   // path of the binary
	env     []string // names the servers
	logPath string   // gets each command with its output
}

// run runs a command, and decodes its JSON into result. With a result, an exit code only repeats what the result says.
func (t terminal) run(ctx context.Context, result any, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	log, err := os.OpenFile(t.logPath, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	began := time.Now()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, t.jetmesh, append(args, "-o", "json")...)
	cmd.Env = append(os.Environ(), t.env...)
	cmd.Stderr = &stderr
	out, exit := cmd.Output()
	fmt.Fprintf(log, "%s jetmesh %v\n%s%s\n", began.Format(time.RFC3339Nano), args, &stderr, out)
	if err := json.Unmarshal(out, result); err != nil {
		return fmt.Errorf("drill: jetmesh %s: %w: %s", args[0], errors.Join(exit, err), bytes.TrimSpace(stderr.Bytes()))
	}
	return nil
}

// answerAlarms runs `jetmesh recover` whenever the product says that a subscription waits for it, until stop is called.
// It keeps watching, because a frozen process may prove a loss long after the failover.
func (d *drill) answerAlarms(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	all.Go(func() {
		for range retry.Every(ctx, alarmInterval) {
			if waiting := d.awaitingRecover(ctx); waiting > 0 {
				d.logf("running recover; subscriptions that wait for it: %d", waiting)
				d.recoverAll(ctx)
			}
		}
	})
	return func() { cancel(); all.Wait() }
}

// awaitingRecover counts the subscriptions that wait for the approval of a repair. It returns 0 while NATS is away.
func (d *drill) awaitingRecover(ctx context.Context) (n int) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	bySubscription, _ := subhealth.ReadLosses(ctx, d.servers.mesh)
	for _, losses := range bySubscription {
		for _, l := range losses {
			if l.Waits && l.ApprovedAt.IsZero() {
				n++
				break
			}
		}
	}
	return n
}

// recoverAll approves the repair of each database of the server, as the manual says. It does not wait for the repairs.
func (d *drill) recoverAll(ctx context.Context) {
	for _, database := range []string{eventsDB, secondDB, platformDB} {
		t := terminal{d.jetmesh, serverVariables(d.servers.conductorURL(database), d.servers.natsURL()), filepath.Join(d.dir, "recover-"+database+".log")}
		// Another fault may fail the command. The alarm then stays, and brings the next try.
		// It creates the streams if a wipe has just taken them.
		if err := t.run(ctx, new(recoverResult), append([]string{"recover", "--yes", "--wait", "0s"}, d.topologyFlags()...)...); err != nil && ctx.Err() == nil {
			d.logf("database %s: %v", database, err)
		}
	}
}

func serverVariables(databaseURL, natsURL string) []string {
	return []string{"JETMESH_DATABASE_URL=" + databaseURL, "JETMESH_NATS_URL=" + natsURL, "JETMESH_BACKUP_KEY=" + backupKey}
}

// A recoverResult is the part of the JSON of `jetmesh recover` that the drill reads.
type recoverResult struct {
	Complete    bool
	Subscribers []recoverSubscriber
	Vanished    struct{ Events []vanishedEvent }
	Clashes     []clash
}

type recoverSubscriber struct{ Subscription, State string }

type vanishedEvent struct {
	EventID      string
	WrittenAgain bool // it does not count as vanished
}

type clash struct {
	Subscription, EventID string
}
