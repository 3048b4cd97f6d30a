package serve

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"jetmesh/admin/notify"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
)

// notifySettings holds the SMTP flags for notifications.
type notifySettings struct {
	smtp         notify.SMTP
	passwordFile string
}

func (n *notifySettings) register(flags *pflag.FlagSet) {
	flags.StringVar(&n.smtp.Address, "smtp-address", "", "host:port of the SMTP server for notifications (default: none, and no mail is sent)")
	flags.StringVar(&n.smtp.TLS, "smtp-tls", notify.TLSStart, "encryption of the SMTP connection: starttls, tls (implicit) or none")
	flags.StringVar(&n.smtp.From, "smtp-from", "", "sender address, such as jetmesh@example.com")
	flags.StringVar(&n.smtp.Username, "smtp-username", "", "SMTP user (default: none)")
	flags.StringVar(&n.smtp.Password, "smtp-password", "", "SMTP password; prefer JETMESH_SMTP_PASSWORD, since other users can see command lines")
	flags.StringVar(&n.passwordFile, "smtp-password-file", "", "file that holds the SMTP password")
}

// Config builds the notifier's settings and reads the password file. client sends the webhooks.
func (n *notifySettings) Config(client notify.HTTPClient) (notify.Config, error) {
	cfg := notify.Config{SMTP: n.smtp, HTTP: client}
	if n.passwordFile == "" {
		return cfg, nil
	}
	if n.smtp.Password != "" {
		return cfg, settings.NewUsageError(errors.New("--smtp-password and --smtp-password-file are both set: give only one"))
	}
	password, err := input.ReadSecret(n.passwordFile, input.Password)
	if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
		return cfg, settings.NewUsageError(fmt.Errorf("--smtp-password-file: %w", err))
	}
	if err != nil && !errors.Is(err, input.ErrNoSecret) { // an empty file is fine if the server needs no login
		return cfg, settings.NewUsageError(fmt.Errorf("--smtp-password-file: %w.\nJETMESH_SMTP_PASSWORD takes a password exactly as it is", err))
	}
	cfg.SMTP.Password = password
	return cfg, nil
}
