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
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/text/input"
	"jetmesh/internal/text/quantity"
)

func newContracts(s *settings.Settings) *cobra.Command {
	return newGroup(s, "contracts", "Check the shapes of payloads against their readers", newContractsCheck(s), newContractsPush(s), newContractsRemove(s), newContractsExport(s))
}

func newContractsCheck(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "check FILE", Short: "Show whom a deploy would break", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Check a service's contracts file, which contracttest.Check writes, against the mesh. Its writers
are compared with all readers, also those of services that do not run now. Its new and changed
readers are compared with the writers of pushed files, and tried on every payload that still waits.
Nothing is changed, and no value is printed.

The command fails if a reader would break. Whatever lacks evidence is listed as "cannot tell",
and fails it only with --strict. Warnings never fail it.`,
		Example: "  jetmesh contracts check contracts.json   # before the deploy\n  jetmesh contracts push contracts.json    # after it"}
	base := cmd.Flags().String("base", "", "contracts `file` of the deployed version; breaks that its writers cause too do not fail the check")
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
	if data, err = input.JSON(data); err == nil {
		_, err = shape.ParseFile(data)
	}
	if err != nil {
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
	section := func(title string, findings []client.ContractFinding) {
		for i, f := range findings {
			if i == 0 {
				line("", title)
			}
			line("  ", f.Detail)
			if f.Events > 0 {
				events, place := quantity.Grouped(f.Events, "waiting event"), "in NATS"
				if f.Handled {
					events = quantity.Grouped(f.Events, "handled event")
				}
				if f.Outbox != "" {
					place = "of outbox " + f.Outbox
				}
				line("    ", fmt.Sprintf("in %s %s, such as %s", events, place, strings.Join(f.EventIds, ", ")))
			}
		}
	}
	breaks := 0
	for breaks < len(check.Findings) && check.Findings[breaks].Verdict == client.ContractBreaks {
		breaks++
	}
	section("Breaks:", check.Findings[:breaks])
	section("Cannot tell:", check.Findings[breaks:])
	section("Warnings:", check.Warnings)
	section("Broken already by the base:", check.Existing)
	section("History, which matters only to a replay or a rebuild:", check.History)
	summary := fmt.Sprintf("Compared %s with %s, and tried %s on %s.", quantity.Grouped(check.Writers, "writer"),
		quantity.Grouped(check.Readers, "reader"), quantity.Grouped(check.ChangedReaders, "changed reader"),
		quantity.Grouped(check.Payloads, "stored payload"))
	switch {
	case check.Verdict != client.ContractSafe:
	case len(check.Warnings) > 0:
		summary = "No certain breaks, but read the warnings. " + summary
	case len(check.Existing) > 0:
		summary = "No new breaks. " + summary
	default:
		summary = "Safe. " + summary
	}
	line("", summary)
	if check.ChangedReaders > 0 {
		line("", fmt.Sprintf("Their evidence: %s, %s, and a sample of %s.", quantity.Grouped(check.KnownWriters, "known writer"),
			quantity.Grouped(check.Waiting, "waiting payload"), quantity.Grouped(check.Payloads-check.Waiting, "handled one")))
	}
	for _, what := range check.LeftOut {
		line("", "Left out: "+what+".")
	}
}

func newContractsPush(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "push FILE", Short: "Tell the mesh what a deployed service writes", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Store a service's contracts file in the outbox that the service writes to. Run it after each deploy
and each return to an earlier version. Checks of other services then know its writers without a
stored event, and its own next check sees the types that it drops.`,
		Example: "  jetmesh contracts push contracts.json --outbox shop"}
	return withAPI(s, cmd, func(c *adminCall, args []string) error {
		data, err := readContractsFile(args[0])
		if err != nil {
			return err
		}
		file, _ := shape.ParseFile(data) // it has just been parsed
		if file.Service == "" {
			return settings.NewUsageError(fmt.Errorf(`%s has no "service": write it with contracttest.Check`, args[0]))
		}
		push := func(ctx context.Context) (client.ContractService, error) {
			return c.PushContracts(ctx, file.Service, client.ContractPush{File: data})
		}
		return printOne(c, push, func(*operate.Table, operate.Answer[client.ContractService]) {
			fmt.Fprintf(c.out, "Pushed %s and %s of service %s.\n", quantity.Grouped(len(file.Writers), "writer"),
				quantity.Grouped(len(file.Readers), "reader"), operate.Printable(file.Service))
		})
	})
}

func newContractsRemove(s *settings.Settings) *cobra.Command {
	return newAction(s, resource{noun: "service", command: "contracts", id: "SERVICE"}, action{name: "rm", short: "Remove the pushed files of services that no longer exist",
		describe: func(*operate.Table, any) string { return "was removed" },
		do: func(ctx context.Context, c *client.Client, name string, a *actionFlags) (any, error) {
			return c.RemoveContracts(ctx, name, client.RemoveContractsParams{IdempotencyKey: a.idempotencyKey(name)})
		}})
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
