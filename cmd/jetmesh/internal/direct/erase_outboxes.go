package direct

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

// eraseInOutboxes starts an erasure through the admin API, in one outbox or in all, and waits for the jobs.
func eraseInOutboxes(s *settings.Settings, cmd *cobra.Command, outbox string, action client.EraseAction, yes bool) error {
	api, err := remote.NewClient(s, nil)
	if err != nil {
		return err
	}
	defer api.Close()
	if !yes && !action.DryRun {
		where := "outbox " + outbox
		if outbox == client.AllOutboxes {
			where = "all outboxes"
		}
		if err := confirm(cmd, fmt.Sprintf("Erase the payloads and headers of %s in %s permanently?", nameAggregate(action.AggregateType, action.AggregateId, action.Tenant), where)); err != nil {
			return err
		}
	}
	started, err := operate.Call(client.WithOutbox(cmd.Context(), outbox), func(ctx context.Context) (client.ErasureJobs, error) {
		return api.EraseAggregate(ctx, action)
	})
	if err != nil {
		return err
	}
	result := started.Value
	for i, job := range result.Items {
		// Jobs are kept in NATS, so the admin server knows those of every outbox.
		ended, err := operate.Call(client.WithOutbox(cmd.Context(), ""), func(ctx context.Context) (client.Job, error) { return api.Wait(ctx, job.Id, nil) })
		if err != nil {
			return operate.WithAdvice("The erasures go on; jetmesh jobs ls shows them.", err)
		}
		result.Items[i] = ended.Value
		if outbox == client.AllOutboxes {
			result.Items[i].Outbox = job.Outbox
		}
	}
	if s.Admin.Output == "json" {
		err = settings.PrintJSON(cmd.OutOrStdout(), result)
	} else {
		err = printErasures(cmd.OutOrStdout(), result, action.DryRun)
	}
	if err != nil {
		return err
	}
	return erasuresError(result, action.DryRun)
}

// printErasures prints a row for each outbox, and then what the jobs could not erase.
func printErasures(w io.Writer, result client.ErasureJobs, dryRun bool) error {
	count, done := "ERASED", "done"
	if dryRun {
		count = "FOUND"
		done = "searched"
	}
	table := operate.NewTable(w, "OUTBOX", count, "UNFINISHED", "RESULT")
	var reasons, waitingFor, notReached, unknown, warnings []string
	found := false
	for _, job := range result.Items {
		var e client.Erasure
		if job.Erasure != nil {
			e = *job.Erasure
		}
		n, state := 0, done
		for _, place := range e.Places {
			n += place.Count
		}
		nothingFound := n == 0 && len(e.Warnings) > 0
		var entries any = n
		if job.Result != client.JobResultComplete {
			entries = ""
			state = string(job.Result)
		} else if nothingFound {
			state = "nothing found"
		}
		found = found || !nothingFound
		for _, text := range e.Warnings {
			if nothingFound {
				unknown = append(unknown, job.Outbox+": "+text)
			} else {
				warnings = append(warnings, job.Outbox+": "+text)
			}
		}
		table.Row(job.Outbox, entries, len(e.Unfinished), state)
		for _, refusal := range job.Refused {
			reasons = append(reasons, job.Outbox+": "+refusal.Detail)
		}
		for _, text := range e.WaitingFor {
			waitingFor = append(waitingFor, job.Outbox+": "+text)
		}
		for _, text := range e.NotReached {
			if !slices.Contains(notReached, text) {
				notReached = append(notReached, text)
			}
		}
	}
	for _, o := range result.Asked {
		if !o.Answered {
			state := "not started"
			if o.Reason == client.OutboxTimeout { // its job may have started
				state = "no answer"
			}
			table.Row(o.Name, "", "", state)
			reasons = append(reasons, o.Name+": "+o.Detail)
		}
	}
	err := table.Flush()
	printList(w, "Not erased", reasons)
	printList(w, "Waiting for", waitingFor)
	printList(w, "Outboxes that are no longer listed have events of this aggregate in NATS", unlistedOutboxes(result))
	printList(w, "Not reached", notReached)
	if !found { // few aggregates are in every outbox
		warnings = unknown
	}
	printList(w, "Warning", warnings)
	return err
}

// unlistedOutboxes returns the ids of outboxes that have events of the aggregate and were not asked, as after retiring.
func unlistedOutboxes(result client.ErasureJobs) (sources []string) {
	for _, job := range result.Items {
		if job.Erasure == nil {
			continue
		}
		for _, source := range job.Erasure.OtherOutboxes {
			asked := slices.ContainsFunc(result.Asked, func(o client.OutboxAnswer) bool { return o.Source == source })
			if !asked && !slices.Contains(sources, source) {
				sources = append(sources, source)
			}
		}
	}
	return sources
}

func erasuresError(result client.ErasureJobs, dryRun bool) error {
	total, complete, unfinished := max(len(result.Asked), len(result.Items)), 0, 0
	for _, job := range result.Items {
		if job.Result == client.JobResultComplete {
			complete++
		} else if len(job.Refused) > 0 && job.Refused[0].Code == "illegal_transition" {
			unfinished++
		}
	}
	switch {
	case complete == total:
		return nil
	case dryRun:
		return operate.Partial(fmt.Sprintf("only %d of %s searched", complete, quantity.Phrase(total, "outbox was", "outboxes were")))
	case unfinished == total:
		return operate.Conflict("nothing was erased: work is not handled yet. Wait, replay exhausted events, or skip it with --skip-unfinished")
	}
	return operate.Partial(fmt.Sprintf("erased in %d of %s: fix the causes, and run the command again", complete, quantity.Phrase(total, "outbox", "outboxes")))
}

func printList(w io.Writer, title string, lines []string) {
	for i, line := range lines {
		if i == 0 {
			fmt.Fprintf(w, "\n%s:\n", title)
		}
		fmt.Fprintln(w, operate.Wrap("  "+operate.Printable(line), 4, operate.Width(w)))
	}
}
