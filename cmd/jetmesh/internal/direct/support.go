package direct

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/obs/version"
	"jetmesh/internal/operator/topics"
)

// A supportFile is the JSON document that `jetmesh support` writes.
type supportFile struct {
	CreatedAt    time.Time             `json:"createdAt"`
	Version      string                `json:"version"` // this program's version; the field Doctor has the servers' versions
	Platform     string                `json:"platform"`
	NotCollected []string              `json:"notCollected"`
	Doctor       doctor.Report         `json:"doctor"`
	Topics       *topics.Listing       `json:"topics,omitempty"`
	LastErrors   []lastError           `json:"lastErrors"`
	Log          []string              `json:"log,omitempty"`
	Settings     []*settings.Effective `json:"settings"`
	Metrics      map[string][]string   `json:"metrics"` // the scraped metrics lines, keyed by URL
}

func newSupport(s *settings.Settings) *cobra.Command {
	var c supportCollector
	var path string
	cmd := &cobra.Command{
		Use:   "support",
		Short: "Collect versions, settings, findings, metrics and the last errors into one file",
		Long: `Collect versions, settings, doctor's findings, topics, metrics and the last errors into one JSON
file that you can share. Nothing is changed or uploaded. If a server is unreachable, the
file says so and holds the rest.

The file has no payloads, and passwords, tokens and keys of the settings are masked. It does name
hosts, users, subscribers and event types: read it before you send it.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		// Record invalid settings in the file instead of failing.
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			c.settingsErr = s.Complete(cmd)
			return s.Admin.Output.Check()
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if c.timeout < 100*time.Millisecond || c.timeout > time.Minute {
				return settings.NewUsageError(fmt.Errorf("--timeout must be between 100ms and 1m, not %s", c.timeout))
			}
			now := time.Now().UTC().Truncate(time.Second)
			path = cmp.Or(path, now.Format("jetmesh-support-20060102-150405.json"))
			s.UseDev(settings.NeedAll)
			c.Settings = *s // copy the settings first: ListEffective overwrites them
			c.file = supportFile{CreatedAt: now, Version: version.Read().String(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
				NotCollected: []string{}, LastErrors: []lastError{}, Metrics: map[string][]string{}}
			c.collect(cmd)
			if cmd.Context().Err() != nil {
				return cmd.Context().Err()
			}
			for _, part := range c.file.NotCollected {
				fmt.Fprintln(cmd.ErrOrStderr(), operate.Wrap("Not collected: "+operate.Printable(part), 4, operate.Width(cmd.ErrOrStderr())))
			}
			if path == "-" {
				return settings.PrintJSON(cmd.OutOrStdout(), c.file)
			}
			if err := c.file.save(path); err != nil {
				return err
			}
			if c.Admin.Output == "json" {
				return settings.PrintJSON(cmd.OutOrStdout(), map[string]string{"file": path})
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "Wrote %s. Read it before you send it.\n", path)
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&path, "file", "", "file to create, or - for stdout (default jetmesh-support-TIME.json)")
	flags.StringArrayVar(&c.metricsURLs, "metrics-url", nil, "metrics to include; may be repeated (default: those of serve)")
	flags.StringVar(&c.logPath, "log", "", "log file whose last 200 warnings and errors to include")
	flags.BoolVar(&c.fullErrors, "full-errors", false, "keep numbers, ids, addresses and quoted values in handlers' errors")
	flags.DurationVar(&c.timeout, "timeout", 5*time.Second, "timeout of each check and request")
	settings.CommandLineOnly(cmd, "file", "metrics-url", "log", "full-errors", "timeout")
	return remote.AddAPIFlags(s, cmd)
}

func (f *supportFile) save(path string) error {
	var text bytes.Buffer
	if err := settings.PrintJSON(&text, f); err != nil {
		return err
	}
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return settings.NewUsageError(fmt.Errorf("%s exists: delete it, or choose another --file", path))
	}
	if err != nil {
		return fmt.Errorf("%w: choose another --file", err)
	}
	_, err = text.WriteTo(out)
	return errors.Join(err, out.Close())
}
