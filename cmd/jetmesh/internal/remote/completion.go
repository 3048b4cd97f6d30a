package remote

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// completionTimeout bounds how long shell completion waits for the admin server.
const completionTimeout = 2 * time.Second

// joinWithOr formats words as "a, b or c".
func joinWithOr(words []string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// completeValues registers fixed values for a flag's shell completion.
func completeValues(cmd *cobra.Command, flag string, values ...string) {
	completeWith(cmd, flag, func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return values, cobra.ShellCompDirectiveNoFileComp
	})
}

func completeWith(cmd *cobra.Command, flag string, by cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, by); err != nil {
		panic(fmt.Errorf("%s: %w", cmd.Name(), err)) // the flag is unknown, or already has a completion
	}
}

// completeNames adds shell completion to the --subscriber flag of cmd's subcommands.
func completeNames(s *settings.Settings, cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		if c.Flags().Lookup("subscriber") != nil {
			completeWith(c, "subscriber", completeConsumers(s))
		}
	}
}

func completeConsumers(s *settings.Settings) cobra.CompletionFunc {
	return completeFromSubscriptions(s, func(sub client.Subscription) []string { return sub.Consumers })
}

// CompleteSubscriptions completes subscription names from the admin API.
func CompleteSubscriptions(s *settings.Settings) cobra.CompletionFunc {
	return completeFromSubscriptions(s, func(sub client.Subscription) []string { return []string{sub.Name} })
}

func completeFromSubscriptions(s *settings.Settings, names func(client.Subscription) []string) cobra.CompletionFunc {
	return completeFrom(s, func(ctx context.Context, c *client.Client) (all []string, err error) {
		list, err := c.ListSubscriptions(ctx)
		for _, sub := range list.Items {
			all = append(all, names(sub)...)
		}
		return all, err
	})
}

func completeOutboxes(s *settings.Settings) cobra.CompletionFunc {
	return completeFrom(s, func(ctx context.Context, c *client.Client) (names []string, err error) {
		list, err := c.ListOutboxes(client.WithOutbox(ctx, ""))
		for _, o := range list.Items {
			names = append(names, o.Name)
		}
		return names, err
	})
}

func completeJobs(s *settings.Settings) cobra.CompletionFunc {
	return completeFrom(s, func(ctx context.Context, c *client.Client) (ids []string, err error) {
		page, err := c.ListJobs(ctx, client.ListJobsParams{Limit: 50})
		for _, job := range page.Items {
			ids = append(ids, job.Id)
		}
		return ids, err
	})
}

// completeFrom returns a completion function that gets its values from the admin API. On any error it offers nothing.
func completeFrom(s *settings.Settings, list func(context.Context, *client.Client) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		const nothing = cobra.ShellCompDirectiveNoFileComp
		if s.Complete(cmd) != nil {
			return nil, nothing
		}
		s.Admin.Timeout = completionTimeout
		c, err := NewClient(s, nil)
		if err != nil {
			return nil, nothing
		}
		defer c.Close()
		names, err := list(cmd.Context(), c)
		if err != nil {
			return nil, nothing
		}
		for i, name := range names {
			names[i] = operate.Printable(name)
		}
		slices.Sort(names)
		return slices.Compact(names), nothing
	}
}
