package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"jetmesh/admin/notify"
)

// notifySettings are those of notifications.
type notifySettings struct {
	smtp         notify.SMTP
	passwordFile string
}

func (n *notifySettings) register(flags *pflag.FlagSet) {
	flags.StringVar(&n.smtp.Address, "smtp-address", "", "host:port of the SMTP server for notifications (default: none, and no mail is sent)")
	flags.StringVar(&n.smtp.TLS, "smtp-tls", notify.TLSStart, "encryption of the SMTP connection: starttls, tls (implicit) or none")
	flags.StringVar(&n.smtp.From, "smtp-from", "", "sender of the mails, such as jetmesh@example.com")
	flags.StringVar(&n.smtp.Username, "smtp-username", "", "user at the mail server (default: none)")
	flags.StringVar(&n.smtp.Password, "smtp-password", "", "SMTP password; prefer JETMESH_SMTP_PASSWORD, since other users can see command lines")
	flags.StringVar(&n.passwordFile, "smtp-password-file", "", "file that holds the SMTP password")
}

// config builds the notifier's settings and reads the password file. client sends the webhooks.
func (n *notifySettings) config(client notify.HTTPClient) (notify.Config, error) {
	cfg := notify.Config{SMTP: n.smtp, HTTP: client}
	if n.passwordFile == "" {
		return cfg, nil
	}
	if n.smtp.Password != "" {
		return cfg, usageError{errors.New("--smtp-password and --smtp-password-file are two passwords: give one of them")}
	}
	f, err := os.Open(n.passwordFile)
	if err != nil {
		return cfg, usageError{fmt.Errorf("--smtp-password-file: %w", err)}
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, mostOfToken+1))
	if err != nil || len(text) > mostOfToken {
		return cfg, usageError{fmt.Errorf("--smtp-password-file: %s holds no password", n.passwordFile)}
	}
	cfg.SMTP.Password = strings.TrimRight(string(text), "\r\n")
	return cfg, nil
}
