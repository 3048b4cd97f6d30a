package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"jetmesh/cmd/jetmesh/internal/operate"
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
	admin       askSettings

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
		errs = append(errs, fmt.Errorf("%s must be trace, debug, info, warn or error, not %q", s.origin("log-level"), clip(s.logLevel)))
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
	case from == variableOf(name) || from == aliases[name]:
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
	for _, name := range []string{flagOf(field.Field), outboxFlags + flagOf(field.Field)} {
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

// logger writes one line per entry: for a person on a terminal, JSON elsewhere.
func (s *settings) logger(stderr io.Writer) zerolog.Logger {
	if operate.IsTerminal(stderr) { // the console writer has colours, and quotes values itself
		stderr = zerolog.ConsoleWriter{Out: operate.Unescaped(stderr), TimeFormat: time.TimeOnly, NoColor: os.Getenv("NO_COLOR") != ""}
	}
	return zerolog.New(stderr).Level(s.level).With().Timestamp().Logger()
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

var errNoDatabase = newUsageError(errors.New("which Postgres? Give --database-url or set JETMESH_DATABASE_URL"))
var errNoNATS = newUsageError(errors.New("which NATS? Give --nats-url or set JETMESH_NATS_URL"))

// connectDB opens one connection, and gives up after connectWithin. Errors do not show the URL, which may hold a password.
func (s *settings) connectDB(ctx context.Context) (*pgx.Conn, error) {
	cfg, err := s.database()
	if err != nil {
		return nil, err
	}
	return connectDatabase(ctx, cfg)
}

// pool opens a pool of at least least connections, and gives up after connectWithin when none can be had.
func (s *settings) pool(ctx context.Context, least int32) (*pgxpool.Pool, error) {
	cfg, err := s.database()
	if err != nil {
		return nil, err
	}
	conn, err := connectDatabase(ctx, cfg) // a pool would not say which server it waits for
	if err != nil {
		return nil, err
	}
	_ = conn.Close(ctx) // it was reached
	return openPool(ctx, cfg, least)
}

// Postgres errors after which a later connection may succeed.
const (
	startingUp         = "57P03"
	tooManyConnections = "53300"
)

// patientPool is pool for a process that goes on working without Postgres, and waits for it also at its start. A server that does not accept us is an error.
func (s *settings) patientPool(ctx context.Context, least int32, log zerolog.Logger) (*pgxpool.Pool, error) {
	pool, err := s.pool(ctx, least)
	refusal := (*pgconn.PgError)(nil)
	if err == nil || ctx.Err() != nil || isUsageError(err) || errors.Is(err, errNoDatabase) ||
		errors.As(err, &refusal) && refusal.Code != startingUp && refusal.Code != tooManyConnections {
		return pool, err
	}
	log.Warn().Err(err).Msg("Postgres does not answer yet, waiting")
	cfg, err := s.database()
	if err != nil {
		return nil, err
	}
	return openPool(ctx, cfg, least)
}

func openPool(ctx context.Context, cfg *pgxpool.Config, least int32) (*pgxpool.Pool, error) {
	cfg.MaxConns = max(cfg.MaxConns, least)
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, databaseError(err)
	}
	return pool, nil
}

// database takes the URL apart. It may have a pool's parameters, also for commands that need one connection.
func (s *settings) database() (*pgxpool.Config, error) {
	if s.databaseURL == "" {
		return nil, errNoDatabase
	}
	cfg, err := pgxpool.ParseConfig(s.databaseURL)
	if err != nil {
		return nil, databaseError(err)
	}
	if params := cfg.ConnConfig.RuntimeParams; params["application_name"] == "" { // the URL and PGAPPNAME come first
		params["application_name"] = s.command
	}
	return cfg, nil
}

func connectDatabase(ctx context.Context, cfg *pgxpool.Config) (*pgx.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	conn, err := pgx.ConnectConfig(ctx, cfg.ConnConfig.Copy())
	if err != nil {
		return nil, databaseError(err)
	}
	return conn, nil
}

func databaseError(err error) error {
	if parse := (*pgconn.ParseConfigError)(nil); errors.As(err, &parse) {
		return newUsageError(errors.New("the database URL cannot be parsed: it must look like postgres://user:password@host:5432/database"))
	}
	// The client names each address it tried in a line, and those that it tried with and without TLS twice.
	lines := strings.FieldsFunc(err.Error(), func(c rune) bool { return c == '\n' })
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return &toldError{"connect to Postgres: " + strings.Join(slices.Compact(lines), " ") +
		"; is it running there? Check host, port, user and password in JETMESH_DATABASE_URL", err}
}

// toldError is an error in words of its own, for a person.
type toldError struct {
	text string
	err  error
}

// reword returns an error that prints text and wraps err.
func reword(err error, text string) error { return &toldError{text, err} }

func (e *toldError) Error() string { return e.text }
func (e *toldError) Unwrap() error { return e.err }
