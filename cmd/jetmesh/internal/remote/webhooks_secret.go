package remote

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
)

// secretFlag is the --secret-file flag. Without a file, a new secret is generated.
type secretFlag struct{ file string }

func (f *secretFlag) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.file, "secret-file", "", "file that holds the secret to sign with (default: a new one is generated, and printed once)")
	settings.CommandLineOnly(cmd, "secret-file")
}

// read returns the secret, and whether it was just generated.
func (f *secretFlag) read() (secret string, generated bool, err error) {
	if f.file != "" {
		if secret, err = input.ReadSecret(f.file, input.SigningKey); err != nil {
			return "", false, settings.NewUsageError(fmt.Errorf("--secret-file: %w", err))
		}
		return secret, false, nil
	}
	key := make([]byte, 32)
	_, _ = rand.Read(key) // crypto/rand.Read never fails
	return "whsec_" + base64.StdEncoding.EncodeToString(key), true, nil
}

// withSecret runs a change that stores a secret. generated is that secret if this command created it, and otherwise
// empty. If the outcome is unknown, the secret is still printed: the endpoint may already sign with it, and a safe
// retry must send the same one.
func (c *adminCall) withSecret(noun string, ids []string, key, generated string, change func(id string) error) error {
	if generated == "" {
		return c.forEach(noun, ids, key, change)
	}
	err := c.forEach(noun, ids, "", change)
	e, ok := errors.AsType[*operate.Error](err)
	switch {
	case !ok:
	case e.Code == client.CodeKeyReused:
		e.Advice = "To repeat a request, give the secret that it printed with --secret-file. Otherwise omit --idempotency-key."
	case e.Code == client.CodeKeyInUse, slices.Contains([]int{operate.ExitUnreachable, operate.ExitInterrupted, operate.ExitFailed}, e.Exit):
		e.Detail += "; the action may have been applied"
		e.Advice = strings.TrimSpace(e.Advice + " Save the printed secret in a file. The same command with --secret-file FILE --idempotency-key " + key + " is safe to repeat.")
		if c.json {
			_ = operate.PrintJSON(c.out, fmt.Appendf(nil, `{"secret":%q}`, generated)) // ignore a print error: the request's error matters more
		} else {
			fmt.Fprintf(c.out, "secret %s\n", generated)
		}
	}
	return err
}

func newWebhooksRotate(s *settings.Settings) *cobra.Command {
	act := actionFlags{hasIfMatch: true}
	var secret secretFlag
	var overlap time.Duration
	cmd := &cobra.Command{Use: "rotate ID", Short: "Rotate an endpoint's secret; the old one keeps signing for a while", Args: settings.CheckArgs(cobra.ExactArgs(1))}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := c.ids(endpointResource, args)
		if err != nil {
			return err
		}
		if overlap < 0 || overlap%time.Second != 0 {
			return settings.NewUsageError(errors.New("--overlap must be whole seconds, 0s to 720h"))
		}
		text, isNew, err := secret.read()
		if err != nil {
			return err
		}
		if err := act.prepare(1); err != nil {
			return err
		}
		generated := ""
		if isNew {
			generated = text
		}
		r := client.WebhookRotation{Secret: text, OverlapSeconds: int(overlap / time.Second), ExpireNow: overlap == 0 && cmd.Flags().Changed("overlap"), Reason: act.reason}
		return c.withSecret(endpointResource.noun, ids, act.key, generated, func(id string) error {
			return c.changeWebhook("has a new secret", generated, func(ctx context.Context) (client.WebhookEndpoint, error) {
				return c.RotateWebhookSecret(ctx, id, r, client.RotateWebhookSecretParams{IdempotencyKey: act.key, IfMatch: act.ifMatch})
			})
		})
	})
	cmd.Flags().DurationVar(&overlap, "overlap", 0, "how long the old secrets keep signing, up to 720h; 0s ends them now (default 24h)")
	settings.CommandLineOnly(cmd, "overlap")
	act.register(cmd)
	secret.register(cmd)
	return cmd
}
