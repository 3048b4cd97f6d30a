package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
)

// adminCall is one run of a command that calls the admin API. Results go to out; hints and errors go to errs.
type adminCall struct {
	*client.Client
	ctx       context.Context
	cmd       *cobra.Command
	out, errs io.Writer
	json      bool
	remarks   map[string]any // see remark
	warning   string         // see warn
	endpoints endpointNames
}

// terminal reports whether the output is a table on a terminal, rather than JSON or a pipe.
func (c *adminCall) terminal() bool { return !c.json && operate.Width(c.out) > 0 }

func (c *adminCall) table(header ...string) *operate.Table {
	t := operate.NewTable(c.out, header...)
	t.Label = c.endpoints.Label
	return t
}

// report words a job for the command's output.
func (c *adminCall) report(job client.Job) operate.JobReport {
	if c.json {
		return operate.ReportOn(io.Discard, job)
	}
	return operate.ReportOn(c.out, job)
}

// printHint prints a remark to stderr. With -o json it prints nothing: a fact that the response lacks needs a remark too.
func (c *adminCall) printHint(format string, args ...any) {
	if !c.json {
		fmt.Fprintf(c.errs, format+"\n", args...)
	}
}

// warn is printHint for a text that a script's author must see too. With -o json the answer carries the text, so call warn
// before that is printed.
func (c *adminCall) warn(text string) {
	c.warning = text
	c.printHint("%s", operate.Wrap(operate.Printable(text), 2, operate.Width(c.errs)))
}

// withAPI makes cmd run do with an admin API client. The API's flags must come from newGroup or AddAPIFlags.
func withAPI(s *settings.Settings, cmd *cobra.Command, do func(c *adminCall, args []string) error) *cobra.Command {
	cmd.PreRunE = func(*cobra.Command, []string) error { return s.Admin.Output.Check() }
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		recorder := newRequestRecorder()
		api, err := NewClient(s, recorder)
		if err != nil {
			return err
		}
		defer api.Close()
		c := &adminCall{Client: api, ctx: cmd.Context(), cmd: cmd, out: cmd.OutOrStdout(), errs: cmd.ErrOrStderr(), json: s.Admin.Output == "json"}
		c.endpoints.list = c.listEndpointNames
		if err := do(c, args); err != nil {
			return err
		}
		c.printConsoleLink(recorder)
		return nil
	}
	return cmd
}

// AddAPIFlags adds the admin API's flags to a command that does not inherit them from a group.
func AddAPIFlags(s *settings.Settings, cmd *cobra.Command) *cobra.Command {
	s.Admin.Register(cmd.Flags())
	completeOutput(cmd)
	completeWith(cmd, "outbox", completeOutboxes(s))
	return cmd
}

// newGroup returns a parent command whose subcommands inherit the admin API's flags.
func newGroup(s *settings.Settings, use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	s.Admin.Register(cmd.PersistentFlags())
	completeOutput(cmd)
	completeWith(cmd, "outbox", completeOutboxes(s))
	cmd.AddCommand(commands...)
	return cmd
}

func completeOutput(cmd *cobra.Command) { completeValues(cmd, "output", "table", "terminal", "json") }

// NewClient returns an admin API client for the settings. transport may be nil.
func NewClient(s *settings.Settings, transport http.RoundTripper) (*client.Client, error) {
	s.UseDev(settings.NeedAdminAPI)
	token, err := adminToken(s)
	if err != nil {
		return nil, err
	}
	if s.Admin.Timeout < 0 {
		return nil, settings.NewUsageError(fmt.Errorf("%s must not be negative", s.Origin("admin-timeout")))
	}
	c, err := client.New(client.Config{URL: s.Admin.URL, Token: token, Timeout: s.Admin.Timeout, Transport: transport, Outbox: s.Admin.Outbox})
	if invalid, ok := errors.AsType[*client.Error](err); ok {
		field := invalid.Errors[0]
		return nil, settings.NewUsageError(fmt.Errorf("%s %s", map[string]string{"URL": "--admin-url", "Token": "the token"}[field.Field], field.Detail))
	}
	return c, err
}

// adminToken returns the token from --token or --token-file. If both are set, a flag overrides a variable or the
// settings file; any other combination is an error.
func adminToken(s *settings.Settings) (string, error) {
	a := s.Admin
	switch {
	case a.TokenFile == "", a.Token != "" && s.Origins["token"] == "--token" && s.Origins["token-file"] != "--token-file":
		return a.Token, nil
	case a.Token != "" && (s.Origins["token-file"] != "--token-file" || s.Origins["token"] == "--token"):
		return "", settings.NewUsageError(fmt.Errorf("%s and %s are both set: give only one", s.Origin("token"), s.Origin("token-file")))
	}
	token, err := input.ReadSecret(a.TokenFile, input.Token)
	if errors.Is(err, input.ErrNoSecret) {
		err = fmt.Errorf("%s holds no token", a.TokenFile)
	}
	if err != nil {
		return "", settings.NewUsageError(fmt.Errorf("%s: %w", s.Origin("token-file"), err))
	}
	return token, nil
}

// PrintProblem prints an error in the API's JSON format.
func PrintProblem(stderr io.Writer, e *operate.Error) {
	body, err := e.MarshalJSON()
	if err == nil {
		err = operate.PrintJSON(stderr, body)
	}
	if err != nil {
		fmt.Fprintf(stderr, "jetmesh: %v\n", e)
	}
}
