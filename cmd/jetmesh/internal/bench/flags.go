package bench

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
)

// benchFlags holds the flags of bench.
type benchFlags struct {
	output, profileDir             string
	events, payload, rate, seconds int
	concurrency, sharedBuffers     int
	phases                         []string
	silence, roundTrip             time.Duration

	rangeChecks []func() error
}

func (f *benchFlags) intFlag(cmd *cobra.Command, value *int, name string, def, lowest, highest int, usage string) {
	cmd.Flags().IntVar(value, name, def, usage)
	settings.CommandLineOnly(cmd, name)
	f.rangeChecks = append(f.rangeChecks, func() error { return checkRange(name, *value, lowest, highest) })
}

func (f *benchFlags) durationFlag(cmd *cobra.Command, value *time.Duration, name string, def, lowest, highest time.Duration, usage string) {
	cmd.Flags().DurationVar(value, name, def, usage)
	settings.CommandLineOnly(cmd, name)
	f.rangeChecks = append(f.rangeChecks, func() error { return checkRange(name, *value, lowest, highest) })
}

func (f *benchFlags) phasesFlag(cmd *cobra.Command, defaults, all []string) {
	cmd.Flags().StringSliceVar(&f.phases, "phases", defaults, "phases to run, or all")
	settings.CommandLineOnly(cmd, "phases")
	f.rangeChecks = append(f.rangeChecks, func() error {
		for _, name := range f.phases {
			if name != "all" && !slices.Contains(all, name) {
				return fmt.Errorf("--phases must be all or some of %s, not %q", strings.Join(all, ", "), name)
			}
		}
		if slices.Contains(f.phases, "all") {
			f.phases = all
		}
		return nil
	})
}

func checkRange[T int | time.Duration](name string, value, lowest, highest T) error {
	if value < lowest || value > highest {
		return fmt.Errorf("--%s must be %v to %v, not %v", name, lowest, highest, value)
	}
	return nil
}

// check validates the flags and reports all errors together.
func (f *benchFlags) check() error {
	var errs []error
	if f.output != "table" && f.output != "json" {
		errs = append(errs, fmt.Errorf("--output must be table or json, not %q", f.output))
	}
	for _, check := range f.rangeChecks {
		errs = append(errs, check())
	}
	err := errors.Join(errs...)
	if err == nil {
		err = f.checkStream(max(f.events, f.rate*(f.seconds+2)))
	}
	return err
}

// checkStream returns an error if that many events, with headers, exceed the default size of the events stream.
func (f *benchFlags) checkStream(events int) error {
	const stream, headers = 4 << 30, 1024
	if events*(f.payload+headers) > stream {
		return fmt.Errorf("%d events of --payload %d do not fit the events stream of 4 GiB", events, f.payload)
	}
	return nil
}
