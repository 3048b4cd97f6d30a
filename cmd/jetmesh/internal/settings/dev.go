package settings

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

// A Need is the server that a command is about to use.
type Need int

const (
	NeedPostgres Need = iota
	NeedNATS
	NeedAdminAPI
	NeedAll // the command uses every server that it can reach, and fails for none
)

const (
	allowDevAnnotation = "jetmesh_allow_dev"
	devOrigin          = "jetmesh dev"
)

// AllowDev lets commands and their subcommands use a running `jetmesh dev`, and returns them. See [Settings.UseDev].
func AllowDev(commands []*cobra.Command) []*cobra.Command {
	for _, cmd := range commands {
		if cmd.Annotations == nil {
			cmd.Annotations = map[string]string{}
		}
		cmd.Annotations[allowDevAnnotation] = "true"
		AllowDev(cmd.Commands())
	}
	return commands
}

// A typedCommand is a command that may use dev, and that a person has typed on a terminal.
type typedCommand struct {
	*cobra.Command
	sources sources
	settled bool // UseDev changes no more settings
}

// asTyped returns nil unless the command may use dev.
func asTyped(cmd *cobra.Command, src sources) *typedCommand {
	if cmd.Annotations[allowDevAnnotation] == "" || !operate.IsTerminal(cmd.ErrOrStderr()) || !startedAtPrompt(src.env) {
		return nil
	}
	return &typedCommand{Command: cmd, sources: src}
}

// UseDev fills the settings from the user's running `jetmesh dev` if a typed command lacks the server that it needs,
// and says so on stderr. Dev's NATS URL for programs counts as missing, because its user may not operate.
// It takes all missing settings from one dev, and only if every explicit setting fits that dev.
// Settings change at most once, so call it before you read the schema or the prefix.
func (s *Settings) UseDev(need Need) {
	typed := s.typed
	if typed == nil || typed.settled {
		return
	}
	if need == NeedAll {
		typed.settled = true // the command goes on without the servers that it lacks
	}
	dev, unfit := typed.chooseDev(s.Environ, s.Admin.URL)
	if dev.Data == "" && unfit == nil || !s.lacks(need, dev) {
		return
	}
	typed.settled = true
	if need == NeedAdminAPI && unfit == nil && dev.AdminURL == "" {
		unfit = errors.New("it runs without the admin API; restart it with a free --admin-listen")
	}
	if unfit != nil {
		fmt.Fprintf(typed.ErrOrStderr(), "Not using jetmesh dev: %v.\n", unfit)
		return
	}
	fill := func(name string, setting *string, value string) {
		if s.Origins[name] == "" && value != "" {
			*setting = value
			s.Origins[name] = devOrigin
		}
	}
	if s.hasProgramURL(dev) {
		delete(s.Origins, "nats-url")
	}
	fill("database-url", &s.DatabaseURL, dev.DatabaseURL)
	fill("nats-url", &s.NATSURL, dev.OperatorURL)
	fill(AdminURLFlag, &s.Admin.URL, dev.AdminURL)
	fill("schema", &s.Schema, dev.Schema)
	fill("prefix", &s.Prefix, dev.Prefix)
	fmt.Fprintf(typed.ErrOrStderr(), "Using jetmesh dev in %s.\n", dev.Data)
}

// UseDevAdmin reports whether a command that would connect to dev's NATS can ask dev's admin server instead. That server
// also knows dev's other databases.
func (s *Settings) UseDevAdmin() bool {
	s.UseDev(NeedNATS)
	return s.Origins["nats-url"] == devOrigin && s.Origins[AdminURLFlag] != "" // dev is used only if a given URL is its own
}

// lacks reports whether the command would miss a server without dev, which is zero if none fits.
func (s *Settings) lacks(need Need, dev Dev) bool {
	switch need {
	case NeedPostgres:
		return s.Origins["database-url"] == ""
	case NeedNATS:
		return s.Origins["nats-url"] == "" || s.hasProgramURL(dev)
	case NeedAdminAPI:
		return s.Origins[AdminURLFlag] == "" && s.Admin.URL != dev.AdminURL && noAdminServerAt(s.typed.Context(), s.Admin.URL)
	}
	return s.lacks(NeedNATS, dev) && (s.Admin.URL == dev.AdminURL || s.lacks(NeedAdminAPI, dev))
}

// hasProgramURL reports whether the user has pasted the lines that dev prints for a program.
func (s *Settings) hasProgramURL(dev Dev) bool {
	return s.Origins["nats-url"] == VariableOf("nats-url") && s.NATSURL == dev.ProgramURL
}

// probeTimeout bounds noAdminServerAt.
const probeTimeout = 5 * time.Second

// noAdminServerAt reports whether nothing, or another program, listens at the URL. A slow server, and a proxy whose
// server is down, count as admin servers. It sends no credentials.
func noAdminServerAt(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", hostOf(address))
	if err != nil {
		failure, ok := errors.AsType[net.Error](err)
		return ctx.Err() == nil && (!ok || !failure.Timeout())
	}
	conn.Close()
	api, err := client.New(client.Config{URL: address, Timeout: probeTimeout})
	if err != nil {
		return false
	}
	defer api.Close()
	_, err = api.GetMe(ctx)
	answer, _ := errors.AsType[*client.Error](err)
	return errors.Is(err, client.ErrForeign) && answer.Code == ""
}

// chooseDev returns the running dev that fits the explicit settings, or why none does. Without a running dev, both
// results are zero. Among several it prefers the one at adminURL, which commands of the admin API reach anyway, and
// then the oldest, so that starting another does not redirect commands.
func (c *typedCommand) chooseDev(environ []string, adminURL string) (Dev, error) {
	running, err := runningDevs(environ)
	if len(running) == 0 {
		return Dev{}, err
	}
	given := c.explicitSettings()
	hasDatabase := slices.ContainsFunc(given, func(g explicitSetting) bool { return g.name == "database-url" })
	var fitting []Dev
	for _, dev := range running {
		i := slices.IndexFunc(given, func(g explicitSetting) bool { return !dev.fits(g.name, g.value) })
		switch {
		case i >= 0:
			err = fmt.Errorf("%s is meant for another mesh", describeOrigin(given[i].name, given[i].from))
		case !hasDatabase && !dev.fits("database-url", dev.DatabaseURL): // the user's own URL may leave parts to PGHOST and the like
			err = errors.New("the PG variables of this terminal lead its database URL to another database")
		default:
			fitting = append(fitting, dev)
		}
	}
	if len(fitting) == 0 {
		return Dev{}, err
	}
	atURL := slices.IndexFunc(fitting, func(dev Dev) bool { return dev.AdminURL == adminURL })
	return fitting[max(atURL, 0)], nil
}

type explicitSetting struct{ name, value, from string }

// explicitSettings lists the flags, and the variables and file entries that no flag overrides. It includes those of
// other commands: a terminal with the admin URL of production is no place to create a token in dev.
func (c *typedCommand) explicitSettings() (given []explicitSetting) {
	c.Flags().Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			given = append(given, explicitSetting{name: f.Name, value: value})
		}
	})
	for _, name := range slices.Sorted(maps.Keys(knownSettings(c.Root()))) {
		if g, ok := c.sources.lookUp(name); ok && !c.Flags().Changed(name) {
			given = append(given, explicitSetting{name, g.text, g.from})
		}
	}
	return given
}

// fits reports whether a setting leaves this dev as the only mesh in play. Dev needs no token, key or certificate, so
// these belong to another mesh.
func (d Dev) fits(name, value string) bool {
	switch {
	case name == "database-url":
		return slices.Contains(d.Databases, DatabaseAddress(value))
	case name == "inbox-url", name == "to-inbox-url", name == "outbox-url":
		database, _, _ := strings.Cut(value, "#")
		return database == "" || slices.Contains(d.Databases, DatabaseAddress(database))
	case strings.HasSuffix(name, "nats-url"):
		return !strings.Contains(value, ",") && hostOf(value) == hostOf(d.OperatorURL)
	case name == AdminURLFlag:
		return strings.TrimSuffix(value, "/") == d.AdminURL
	case name == "prefix":
		return value == d.Prefix
	case name == "token", name == "token-file", strings.Contains(name, "nats-") && name != "nats-port":
		return value == ""
	}
	return true
}

func hostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Host
}
