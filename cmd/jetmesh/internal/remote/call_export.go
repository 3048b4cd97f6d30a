package remote

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// exportFlags turn a list into an export with the same filters.
type exportFlags struct {
	Format   string `json:"format"`
	Payloads bool   `json:"payloads,omitempty"`
}

func (e *exportFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&e.Format, "export", "", "write everything that matches to stdout, as csv or jsonl")
	settings.CommandLineOnly(cmd, "export")
	completeValues(cmd, "export", "csv", "jsonl")
}

func (e *exportFlags) registerPayloads(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&e.Payloads, "payloads", false, "with --export: include payloads and headers")
	settings.CommandLineOnly(cmd, "payloads")
}

func (e *exportFlags) isSet() bool { return e.Format != "" || e.Payloads }

// export streams a list. filters are the parameters of the list operation, which the export shares.
func export[P any](c *adminCall, e exportFlags, filters any, start func(context.Context, ...P) (io.ReadCloser, error)) error {
	if e.Format != string(client.ExportCSV) && e.Format != string(client.ExportJSONL) {
		return settings.NewUsageError(fmt.Errorf("--export must be csv or jsonl, not %q", settings.Shorten(e.Format)))
	}
	if c.cmd.Flags().Changed("limit") || c.cmd.Flags().Changed("cursor") {
		return settings.NewUsageError(errors.New("--export writes all pages: leave out --limit and --cursor"))
	}
	var params P
	for _, part := range []any{filters, e} {
		text, err := json.Marshal(part)
		if err == nil {
			err = json.Unmarshal(text, &params)
		}
		if err != nil {
			return err
		}
	}
	answer, err := operate.Call(c.ctx, func(ctx context.Context) (io.ReadCloser, error) { return start(ctx, params) })
	if err != nil {
		return err
	}
	defer answer.Value.Close()
	if operate.IsTerminal(c.out) {
		err = printLines(c.out, answer.Value)
	} else {
		_, err = io.Copy(operate.Unescaped(c.out), answer.Value)
	}
	switch {
	case err == nil:
		return nil
	case c.ctx.Err() != nil:
		return operate.Interrupted("interrupted: the export is incomplete")
	}
	return operate.Failed(fmt.Sprintf("the export is incomplete: %v", err), operate.ExitFailed)
}

// printLines copies r to w line by line, escaping control characters for the terminal.
func printLines(w io.Writer, r io.Reader) error {
	for lines := bufio.NewReader(r); ; {
		line, err := lines.ReadString('\n')
		if line != "" {
			fmt.Fprintln(w, operate.Printable(strings.TrimSuffix(line, "\n")))
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
