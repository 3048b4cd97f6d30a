package settings

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Settings are the flags that several commands share.
type Settings struct {
	DatabaseURL string
	NATSURL     string
	Schema      string
	Prefix      string
	logLevel    string
	configFile  string
	NATS        NATSSettings
	Admin       adminFlags

	operatorURL string // if set, it is the admin user's URL, and connections use it in place of NATSURL

	Environ []string // the environment's variables, as in [os.Environ]

	command string        // the running command, such as "jetmesh serve"
	typed   *typedCommand // nil unless the command may turn to a running dev
	level   zerolog.Level
	Origins map[string]string // the origin of each non-default setting: "--name", a variable, file:line, or "jetmesh dev"
}

// Register adds the flags that all commands inherit.
func (s *Settings) Register(flags *pflag.FlagSet) {
	flags.StringVar(&s.configFile, configFlag, "", "YAML settings file, keyed by flag name (JETMESH_CONFIG)")
	flags.StringVar(&s.DatabaseURL, "database-url", "", "Postgres to use (JETMESH_DATABASE_URL, DATABASE_URL)")
	flags.StringVar(&s.NATSURL, "nats-url", "", "NATS to use (JETMESH_NATS_URL)")
	s.NATS.register(flags)
	flags.StringVar(&s.Schema, "schema", string(outbox.DefaultSchema), "Postgres schema of the outbox")
	flags.StringVar(&s.Prefix, "prefix", "mesh", "prefix of streams, subjects and buckets")
	flags.StringVar(&s.logLevel, "log-level", "info", "trace, debug, info, warn or error; logs go to stderr")
}

// Complete fills the flags that the command line left unset from environment variables and the settings file, and
// validates the shared settings.
func (s *Settings) Complete(cmd *cobra.Command) error {
	s.command = cmd.CommandPath()
	errs := []error{checkRepeats(cmd)}
	var typed *typedCommand
	if takesSettings(cmd) && cmd.HasParent() { // the root command only prints its help
		src, err := readSources(cmd.Root(), s.Environ)
		errs = append(errs, err)
		s.Origins, err = src.apply(cmd)
		errs = append(errs, err, s.NATS.check())
		typed = asTyped(cmd, src)
		s.operatorURL = s.adminInPlaceOfRelay(cmd, src)
	}
	fieldErr := (*mesh.FieldError)(nil)
	if names, err := mesh.NewNames(s.Prefix); err == nil {
		s.NATS.user = names.User(mesh.RoleAdmin)
	} else if errors.As(err, &fieldErr) {
		errs = append(errs, fmt.Errorf("%s %s", s.Origin("prefix"), fieldErr.Reason))
	}
	if reason := bounds.BadDomain(s.NATS.Domain); reason != "" {
		errs = append(errs, fmt.Errorf("%s %s", s.Origin("nats-domain"), reason))
	}
	if err := outbox.Schema(s.Schema).Check(); err != nil {
		errs = append(errs, fmt.Errorf("%s %s", s.Origin("schema"), strings.TrimPrefix(err.Error(), "outbox: schema ")))
	}
	level, err := zerolog.ParseLevel(s.logLevel)
	if err != nil || level == zerolog.NoLevel {
		errs = append(errs, fmt.Errorf("%s must be trace, debug, info, warn or error, not %q", s.Origin("log-level"), Shorten(s.logLevel)))
	}
	s.level = level
	if err := errors.Join(errs...); err != nil {
		return NewUsageError(err)
	}
	s.typed = typed
	warnOfVariables(s.Logger(cmd.ErrOrStderr()), s.Origins, cmd)
	return nil
}

// Origin names the flag, variable or file entry that gave a setting its value.
func (s *Settings) Origin(name string) string { return describeOrigin(name, s.Origins[name]) }

func describeOrigin(name, from string) string {
	switch {
	case from == "" || from == "--"+name:
		return "--" + name
	case from == VariableOf(name) || from == FallbackVariables[name]:
		return from
	default: // the value came from the settings file, and from is file:line
		return from + ": " + name
	}
}

// The messages of library packages name flags in this program, and config fields in others.
func init() { setting.UseFlags() }

// Explain turns a [mesh.FieldError] into a usage error that names the flag, variable or file line behind the invalid
// value. Other errors are returned unchanged.
func (s *Settings) Explain(err error) error {
	field := (*mesh.FieldError)(nil)
	if !errors.As(err, &field) {
		return err
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var usage, other []error
		for _, e := range joined.Unwrap() {
			e = s.Explain(e)
			if IsUsageError(e) {
				usage = append(usage, e)
			} else {
				other = append(other, e)
			}
		}
		if all := errors.Join(append(usage, other...)...); len(usage) > 0 {
			return NewUsageError(all)
		}
		return errors.Join(other...)
	}
	for _, name := range []string{flagOf(field.Field), OutboxFlagPrefix + flagOf(field.Field)} {
		if s.Origins[name] != "" {
			return NewUsageError(fmt.Errorf("%s %s", s.Origin(name), field.Reason))
		}
	}
	return err
}

var upperLetter = regexp.MustCompile(`[A-Z]`)

// flagOf returns the flag name for a configuration field: "relay.maxLag" becomes "max-lag".
func flagOf(field string) string {
	field = field[strings.LastIndex(field, ".")+1:]
	return upperLetter.ReplaceAllStringFunc(field, func(c string) string { return "-" + strings.ToLower(c) })
}

// ConnectTimeout bounds an interactive command's wait for a server.
const ConnectTimeout = 10 * time.Second

// OutboxFlagPrefix prefixes the relay's settings whose names would be ambiguous alone.
const OutboxFlagPrefix = "outbox-"
