package settings

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/internal/text/clip"
)

// usageError marks a mistake in the command line or a setting, as opposed to a failure at run time.
type usageError struct{ error }

// NewUsageError marks err as a mistake in the command line or a setting. The command then exits with code 2.
func NewUsageError(err error) error { return usageError{err} }

// IsUsageError reports whether err is, or wraps, a usage error.
func IsUsageError(err error) bool { return errors.As(err, new(usageError)) }

// CheckArgs turns the errors of an argument check into usage errors.
func CheckArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		if err == nil {
			return nil
		}
		if cmd.HasAvailableSubCommands() && len(args) > 0 {
			err = withCommandSuggestion(err, cmd, args[0])
		}
		return NewUsageError(err)
	}
}

// FlagError turns an error of flag parsing into a usage error, with a suggestion for a misspelt flag.
func (s *Settings) FlagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasAvailableSubCommands() && len(args) > 0 && cmd.ValidateArgs(args) != nil {
		return cmd.ValidateArgs(args) // the flag may be right for the command that was meant
	}
	if unknown := (*pflag.NotExistError)(nil); errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "" {
		err = withSuggestion(err, unknown.GetSpecifiedName(), "--", flagNames(cmd))
	}
	// Report errors in the settings at the same time.
	if settingsErr := (usageError{}); errors.As(s.Complete(cmd), &settingsErr) {
		err = errors.Join(err, settingsErr.error)
	}
	return NewUsageError(err)
}

// rewordedError replaces an error's message and keeps the original for errors.Is and errors.As.
type rewordedError struct {
	text string
	err  error
}

// Reword returns an error that prints text and wraps err.
func Reword(err error, text string) error { return &rewordedError{text, err} }

func (e *rewordedError) Error() string { return e.text }

func (e *rewordedError) Unwrap() error { return e.err }

// Shorten cuts a user's input to 60 bytes, for quoting in an error.
func Shorten(text string) string { return clip.Raw(text, 60) }
