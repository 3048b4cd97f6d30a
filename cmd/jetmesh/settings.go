package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// settings are the flags that several commands share.
type settings struct {
	databaseURL string
	natsURL     string
	schema      string
	prefix      string
	logLevel    string
	config      string
	nats        natsSettings
	admin       adminAPI

	command string // such as "jetmesh serve"
	level   zerolog.Level
	from    map[string]string // where each of the command's settings came from that is no default
}

func (s *settings) register(flags *pflag.FlagSet) {
	flags.StringVar(&s.config, configFlag, "", "YAML settings file, keyed by flag name (JETMESH_CONFIG)")
	flags.StringVar(&s.databaseURL, "database-url", "", "Postgres to use (JETMESH_DATABASE_URL, DATABASE_URL)")
	flags.StringVar(&s.natsURL, "nats-url", "", "NATS to use (JETMESH_NATS_URL)")
	s.nats.register(flags)
	flags.StringVar(&s.schema, "schema", string(outbox.DefaultSchema), "Postgres schema of the outbox")
	flags.StringVar(&s.prefix, "prefix", "mesh", "prefix of streams, subjects and buckets")
	flags.StringVar(&s.logLevel, "log-level", "info", "trace, debug, info, warn or error; logs go to stderr")
}

// complete gives a command the settings that its command line leaves to variables and the file.
func (s *settings) complete(cmd *cobra.Command) error {
	s.command = cmd.CommandPath()
	var errs []error
	if takesSettings(cmd) && cmd.HasParent() { // the root only prints its help
		src, err := readSources(cmd.Root())
		errs = append(errs, err)
		s.from, err = src.apply(cmd)
		errs = append(errs, err, s.nats.check())
	}
	wrong := (*mesh.FieldError)(nil)
	if names, err := mesh.NewNames(s.prefix); err == nil {
		s.nats.user = names.User(mesh.RoleAdmin)
	} else if errors.As(err, &wrong) {
		errs = append(errs, fmt.Errorf("%s %s", s.origin("prefix"), wrong.Reason))
	}
	if err := outbox.Schema(s.schema).Check(); err != nil {
		errs = append(errs, fmt.Errorf("%s %s", s.origin("schema"), strings.TrimPrefix(err.Error(), "outbox: schema ")))
	}
	level, err := zerolog.ParseLevel(s.logLevel)
	if err != nil || level == zerolog.NoLevel {
		errs = append(errs, fmt.Errorf("%s must be trace, debug, info, warn or error, not %q", s.origin("log-level"), shorten(s.logLevel)))
	}
	s.level = level
	if err := errors.Join(errs...); err != nil {
		return newUsageError(err)
	}
	return nil
}

// origin names the flag, variable or file entry that gave a setting its value.
func (s *settings) origin(name string) string {
	switch from := s.from[name]; {
	case from == "" || from == "--"+name:
		return "--" + name
	case from == variableOf(name) || from == fallbackVariables[name]:
		return from
	default: // a line of the file
		return from + ": " + name
	}
}

// explain turns field errors into errors of settings, and names each value's origin.
func (s *settings) explain(err error) error {
	field := (*mesh.FieldError)(nil)
	if !errors.As(err, &field) {
		return err
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var usage, other []error
		for _, e := range joined.Unwrap() {
			if e = s.explain(e); isUsageError(e) {
				usage = append(usage, e)
			} else {
				other = append(other, e)
			}
		}
		if all := errors.Join(append(usage, other...)...); len(usage) > 0 {
			return newUsageError(all)
		}
		return errors.Join(other...)
	}
	for _, name := range []string{flagOf(field.Field), outboxFlagPrefix + flagOf(field.Field)} {
		if s.from[name] != "" {
			return newUsageError(fmt.Errorf("%s %s", s.origin(name), field.Reason))
		}
	}
	return err
}

var upperLetter = regexp.MustCompile(`[A-Z]`)

// flagOf is the flag of a field: max-lag of relay.maxLag.
func flagOf(field string) string {
	field = field[strings.LastIndex(field, ".")+1:]
	return upperLetter.ReplaceAllStringFunc(field, func(c string) string { return "-" + strings.ToLower(c) })
}

// connectTimeout bounds an interactive command's wait for a server.
const connectTimeout = 10 * time.Second

// outboxFlagPrefix prefixes the relay's settings whose names would be ambiguous alone.
const outboxFlagPrefix = "outbox-"
