package serve

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/mesh"
)

// roleSet holds the roles that one `jetmesh serve` process runs, and their settings.
type roleSet struct {
	names       []string
	commandsURL string
	webhookURL  string
	adminURL    string
	admin       AdminSettings
	login       loginSettings
	saga        sagaSettings
	webhook     WebhookSettings

	enabled         map[string]bool // the validated role names
	topologyApplied func()          // called once the admin role has created the missing streams
}

const (
	roleRelay    = "relay"
	roleCommands = "commands"
	roleSaga     = "saga"
	roleWebhook  = "webhook"
	roleAdmin    = "admin"
)

func (r *roleSet) register(flags *pflag.FlagSet) {
	flags.StringSliceVar(&r.names, "roles", nil, "roles to run: relay, commands, saga, webhook, admin (default: relay, and commands unless their NATS user is the relay's or not in the URL)")
	flags.StringVar(&r.commandsURL, "commands-nats-url", "", "NATS to use for the role commands, as the handler user (default: --nats-url)")
	flags.StringVar(&r.webhookURL, "webhook-nats-url", "", "NATS to use for the role webhook, as the webhook user (default: --nats-url)")
	settings.RegisterAdminNATSURL(flags, &r.adminURL)
	r.admin.Register(flags)
	r.login.register(flags)
	r.saga.register(flags)
	r.webhook.Register(flags)
}

func (r *roleSet) complete(s *settings.Settings) error {
	r.enabled = map[string]bool{}
	for _, name := range r.names {
		name = strings.TrimSpace(name)
		switch name {
		case roleRelay, roleCommands, roleSaga, roleWebhook, roleAdmin:
			r.enabled[name] = true
		default:
			return settings.NewUsageError(fmt.Errorf("%s must be a comma-separated list of relay, commands, saga, webhook and admin, not %q", s.Origin("roles"), settings.Shorten(name)))
		}
	}
	if len(r.names) == 0 {
		r.enabled[roleRelay] = true
		if r.commandsURL != "" || s.NATS.HasRoleKey(mesh.RoleHandler) || !s.MayBeRelayUser() {
			r.enabled[roleCommands] = true
		}
	}
	return nil
}

// needNATS reports whether any enabled role connects to NATS.
func (r *roleSet) needNATS() bool {
	return r.enabled[roleRelay] || r.enabled[roleCommands] || r.enabled[roleWebhook] || r.enabled[roleAdmin]
}

// A roleFunc runs one role until ctx ends or the role fails. It calls started once the role is running.
type roleFunc func(ctx context.Context, started func()) error

// serve runs the enabled roles until ctx ends or one fails, and calls ready once all are running. The admin role first
// creates missing streams. The relay starts next and the other roles after it, so that a server problem is reported
// once. The admin role stops last, so that the console stays available while the others drain.
func (r *roleSet) serve(ctx context.Context, ready func(), roles map[string]roleFunc) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	relaying := make(chan struct{})
	if !r.enabled[roleRelay] {
		close(relaying)
	}
	applied := make(chan struct{})
	r.topologyApplied = sync.OnceFunc(func() { close(applied) })
	if !r.enabled[roleAdmin] {
		r.topologyApplied()
	}
	var mu sync.Mutex
	var administering, others sync.WaitGroup
	adminCtx, endAdmin := context.WithCancel(context.WithoutCancel(ctx))
	defer endAdmin()
	var errs []error
	left := len(r.enabled)
	for name, run := range roles {
		if !r.enabled[name] {
			continue
		}
		started := sync.OnceFunc(func() {
			if name == roleRelay {
				close(relaying)
			}
			mu.Lock()
			defer mu.Unlock()
			left--
			if left == 0 {
				ready()
			}
		})
		ctx, running := ctx, &others
		if name == roleAdmin {
			ctx = adminCtx
			running = &administering
		}
		running.Go(func() {
			before := relaying
			if name == roleRelay {
				before = applied
			}
			if name != roleAdmin {
				select {
				case <-ctx.Done():
					return
				case <-before:
				}
			}
			err := run(ctx, started)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, err)
			}
			end() // also releases roles that still wait for the relay to start
		})
	}
	<-ctx.Done()
	others.Wait()
	endAdmin()
	administering.Wait()
	return errors.Join(errs...)
}
