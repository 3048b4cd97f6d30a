package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/input"
	"jetmesh/internal/jsonx/shape"
)

func newContracts(s *settings.Settings) *cobra.Command {
	return newGroup(s, "contracts", "Check the shapes of payloads against their readers", newContractsCheck(s), newContractsExport(s))
}

func newContractsCheck(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "check FILE", Short: "Show whom a deploy would break", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Check a service's contracts file, which contracttest.Check writes, against the mesh. Its writers
are compared with all readers, also those of services that do not run now. Its new and changed
readers are tried on stored payloads of each outbox. Nothing is changed, and no value is printed.

The command fails if a reader would break. Readers with unknown shapes are listed as "cannot tell",
and fail it only with --strict.`,
		Example: "  jetmesh contracts check contracts.json\n  jetmesh contracts check contracts.json --base <(git show main:contracts.json)"}
	base := cmd.Flags().String("base", "", "contracts `file` of the deployed version; leaves out breaks that its writers cause too")
	strict := cmd.Flags().Bool("strict", false, `fail on "cannot tell" too`)
	settings.CommandLineOnly(cmd, "base", "strict")
	return withAPI(s, cmd, func(c *adminCall, args []string) (err error) {
		var r client.ContractCheckRequest
		if r.File, err = readContractsFile(args[0]); err != nil {
			return err
		}
		if *base != "" {
			if r.Base, err = readContractsFile(*base); err != nil {
				return err
			}
		}
		var check client.ContractCheck
		ask := func(ctx context.Context) (_ client.ContractCheck, err error) {
			check, err = c.CheckContracts(ctx, r)
			return check, err
		}
		if err := printOne(c, ask, func(*operate.Table, operate.Answer[client.ContractCheck]) { printContractCheck(c, &check) }); err != nil {
			return err
		}
		switch {
		case check.Verdict == client.ContractBreaks:
			return operate.Failed("this deploy would break a reader", operate.ExitFailed)
		case check.Verdict != client.ContractSafe && *strict:
			return operate.Failed("cannot tell whether this deploy is safe, and --strict is set", operate.ExitFailed)
		}
		return nil
	})
}

// readContractsFile returns a file without its indentation, which would count against the limit of a request.
func readContractsFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, settings.NewUsageError(err)
	}
	data = bytes.TrimPrefix(data, []byte(input.BOM))
	if _, err := shape.ParseFile(data); err != nil {
		return nil, settings.NewUsageError(fmt.Errorf("%s: %w", path, err))
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, data)
	return compact.Bytes(), err
}

func printContractCheck(c *adminCall, check *client.ContractCheck) {
	line := func(indent, text string) {
		fmt.Fprintln(c.out, operate.Wrap(indent+operate.Printable(text), len(indent)+2, operate.Width(c.out)))
	}
	var last client.ContractVerdict
	for _, f := range check.Findings {
		if f.Verdict != last {
			last = f.Verdict
			line("", map[bool]string{true: "Breaks:", false: "Cannot tell:"}[f.Verdict == client.ContractBreaks])
		}
		line("  ", f.Detail)
		if f.Events > 0 {
			line("    ", fmt.Sprintf("in %s of outbox %s, such as %s", operate.Count(f.Events, "event", "events"), f.Outbox, strings.Join(f.EventIds, ", ")))
		}
	}
	summary := fmt.Sprintf("Compared %s with %s, and tried %s on %s.", operate.Count(check.Writers, "writer", "writers"),
		operate.Count(check.Readers, "reader", "readers"), operate.Count(check.ChangedReaders, "changed reader", "changed readers"),
		operate.Count(check.Payloads, "stored payload", "stored payloads"))
	if check.Verdict == client.ContractSafe {
		summary = "Safe. " + summary
	}
	line("", summary)
}

func newContractsExport(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "export [FILE...]", Short: "Print the mesh, or one service, as an AsyncAPI 3.0 document",
		Long: `Print who sends and receives which event type, with the payloads' schemas, as AsyncAPI 3.0 in JSON.

A schema has the fields that handlers read. Give services' contracts files to get all fields that
they write. The document is for your own teams: for partners, use "jetmesh webhooks types asyncapi".`,
		Example: "  jetmesh contracts export > mesh.json\n  jetmesh contracts export --service billing contracts.json"}
	var request client.ContractExportRequest
	cmd.Flags().StringVar(&request.Service, "service", "", "only what the service with this `name` on the map sends and receives")
	settings.CommandLineOnly(cmd, "service")
	return withAPI(s, cmd, func(c *adminCall, paths []string) error {
		files := []json.RawMessage{}
		for _, path := range paths {
			file, err := readContractsFile(path)
			if err != nil {
				return err
			}
			files = append(files, file)
		}
		var err error
		if request.Files, err = json.Marshal(files); err != nil {
			return err
		}
		answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.AsyncAPI, error) { return c.ExportContracts(ctx, request) })
		if err != nil {
			return err
		}
		if info, _ := answer.Value["info"].(map[string]any); info["x-incomplete"] != nil {
			names := strings.Trim(fmt.Sprint(info["x-incomplete"]), "[]")
			fmt.Fprintf(c.errs, "The document is incomplete. These outboxes did not answer: %s\n", operate.Printable(names))
		}
		return operate.PrintJSON(c.out, answer.Body)
	})
}
