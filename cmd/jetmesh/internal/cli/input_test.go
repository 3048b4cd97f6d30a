package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/spf13/pflag"

	"jetmesh/admin/notify"
	"jetmesh/cmd/jetmesh/internal/serve"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/text/input"
)

func TestEveryDurationFlagTakesDays(t *testing.T) {
	t.Parallel()
	count := 0
	for _, cmd := range settings.CommandsOf(newRoot(nil)) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			count++
			if err := f.Value.Set("2d"); err != nil || f.Value.String() != "48h0m0s" {
				t.Errorf("%s --%s: 2d is read as %s, error %v; want 48h", cmd.CommandPath(), f.Name, f.Value, err)
			}
		})
		if strings.Contains(cmd.LocalFlags().FlagUsages(), "(default 0s)") {
			t.Errorf("the help of %s shows a zero duration", cmd.CommandPath())
		}
	}
	if count < 20 {
		t.Errorf("only %d flags", count)
	}
}

func TestEveryNumberFlagIsDecimal(t *testing.T) {
	t.Parallel()
	count := 0
	for _, cmd := range settings.CommandsOf(newRoot(nil)) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if kind := f.Value.Type(); !regexp.MustCompile(`^(u?int|float)\d*$`).MatchString(kind) {
				return
			}
			count++
			if err := f.Value.Set("010"); err != nil || f.Value.String() != "10" {
				t.Errorf("%s --%s: 010 is read as %s, error %v; want 10", cmd.CommandPath(), f.Name, f.Value, err)
			}
			if f.Value.Set("NaN") == nil {
				t.Errorf("%s --%s takes NaN", cmd.CommandPath(), f.Name)
			}
		})
	}
	if count < 20 {
		t.Errorf("only %d flags", count)
	}
}

func TestSettingsAreReadAsMeantOrWarnedOf(t *testing.T) {
	t.Parallel()
	file := clitest.SettingsFile(t, "max-lag: 05000", "admin-hide-fields: card, iban", "webhook-secret: ${HUSH}", "database-url: postgres://app:${HUSH}@/shop", "smtp-password: pa$$word")
	var stdout, stderr strings.Builder
	code := runHere(t.Context(), t, []string{"config", "--config", file}, &stdout, &stderr)
	shown := strings.Join(strings.Fields(stdout.String()), " ")
	if code != exitOK || !strings.Contains(shown, "max-lag 5000 ") || !strings.Contains(shown, "[card,iban]") {
		t.Errorf("got %d and %.2000s; want max-lag 5000 and [card,iban]", code, shown)
	}
	if log := stderr.String(); !strings.Contains(log, ":3: webhook-secret") || !strings.Contains(log, ":4: database-url") || strings.Contains(log, "smtp") || strings.Contains(log, "HUSH") {
		t.Errorf("the log is %q; want warnings of lines 3 and 4, without their values", log)
	}
	stderr.Reset()
	runHere(t.Context(), t, []string{"topology", "permissions", "--nats-url", "$(NATS_URL)"}, &stdout, &stderr)
	if !strings.Contains(stderr.String(), "--nats-url") {
		t.Errorf("the log is %q; want a warning of --nats-url", &stderr)
	}
}

func TestCredentialsOfOtherServersDropTheByteOrderMark(t *testing.T) {
	t.Parallel()
	parse := func(register func(*pflag.FlagSet), args ...string) {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		register(flags)
		if err := flags.Parse(args); err != nil {
			t.Fatal(err)
		}
	}
	smtp := func(password string) (notify.Config, error) {
		var a serve.AdminSettings
		parse(a.Register, "--smtp-password-file", clitest.SettingsFile(t, password))
		return a.Notify.Config(nil)
	}
	for text, want := range map[string]string{input.BOM + "pass word\r\n": "pass word", "": ""} {
		if cfg, err := smtp(text); err != nil || cfg.SMTP.Password != want {
			t.Errorf("%q: password %q, error %v; want %q", text, cfg.SMTP.Password, err, want)
		}
	}
	if _, err := smtp("password \n"); err == nil || !strings.Contains(err.Error(), "JETMESH_SMTP_PASSWORD") {
		t.Errorf("a password that ends with a space: %v", err)
	}

	dir := t.TempDir()
	clitest.NewAuthority(t, dir, "ca")
	public := clitest.NewSeed(t, dir, "user")
	marked := func(name string) string {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return clitest.SettingsFile(t, input.BOM+strings.ReplaceAll(string(data)+"\n", "\n", "\r\n"))
	}
	natsOptions := func(args ...string) (got nats.Options) {
		var s settings.Settings
		parse(s.Register, args...)
		opts, err := s.NATS.Options()
		for _, opt := range opts {
			err = errors.Join(err, opt(&got))
		}
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	got := natsOptions("--nats-ca", marked("ca.pem"), "--nats-cert", marked("ca.pem"), "--nats-key", marked("ca-key.pem"), "--nats-nkey", marked("user.nk"))
	if got.Nkey != public || got.RootCAsCB == nil || got.TLSCertCB == nil {
		t.Errorf("NATS key %q, CA set %t, certificate set %t; want %q and both set", got.Nkey, got.RootCAsCB != nil, got.TLSCertCB != nil, public)
	}

	seed, _ := os.ReadFile(filepath.Join(dir, "user.nk")) // marked has read it
	clitest.WriteFile(t, filepath.Join(dir, "user.creds"), []byte("-----BEGIN NATS USER JWT-----\na.b.c\n------END NATS USER JWT------\n\n"+
		"-----BEGIN USER NKEY SEED-----\n"+string(seed)+"\n------END USER NKEY SEED------"))
	got = natsOptions("--nats-creds", marked("user.creds"))
	jwt, jwtErr := got.UserJWT()
	signature, signErr := got.SignatureCB([]byte("nonce"))
	user, err := nkeys.FromPublicKey(public)
	if err := errors.Join(err, jwtErr, signErr); err != nil || jwt != "a.b.c" || user.Verify([]byte("nonce"), signature) != nil {
		t.Errorf("NATS credentials: %q, %v", jwt, err)
	}
}

func TestDomainIsOneToken(t *testing.T) {
	t.Parallel()
	var out output
	runHere(t.Context(), t, []string{"topology", "permissions", "--nats-domain", "a.b"}, &out, &out)
	if !out.Has("--nats-domain must be one word") {
		t.Errorf("got %s, want the flag to be refused", &out)
	}
}

func TestEmptyFilterDoesNotWidenAnActionSilently(t *testing.T) {
	t.Parallel()
	for command, flags := range map[string]string{
		"webhooks create": "tenant owner",
		"rules create":    "subscriber type",
		"subs resend a":   "type aggregate-type aggregate-id",
		"subs give-up a":  "type",
		"events replay":   "status subscriber tenant type aggregate-type aggregate-id key trace-id",
		"commands skip":   "subscriber aggregate-id",
		"dead discard":    "subscription consumer type",
	} {
		for _, flag := range strings.Fields(flags) {
			for value, named := range map[string]bool{"": true, "a": false} {
				cmd, args, err := newRoot(nil).Find(strings.Fields(command))
				if err = errors.Join(err, cmd.ParseFlags([]string{"--" + flag, value})); err != nil {
					t.Fatal(err)
				}
				var out strings.Builder
				cmd.SetErr(&out)
				err = cmd.ValidateArgs(args)
				if strings.Contains(fmt.Sprint(err, &out), "--"+flag+" is empty") != named || settings.IsUsageError(err) != (named && flag == "tenant") {
					t.Errorf("%s --%s %q: got %v and %q", command, flag, value, err, &out)
				}
			}
		}
	}
}

func TestRepeatedFilterIsRefused(t *testing.T) {
	t.Parallel()
	changing := []string{"events replay --aggregate-id", "events skip --outbox", "commands skip --subscriber", "dead discard --subscription",
		"subs resend a --subscriber", "token create --tenant"}
	reading := []string{"events ls --error-text", "events summary --subscriber", "audit ls --actor", "sagas ls --name", "scheduled ls --type",
		"webhooks ls --tenant", "overview --outbox"}
	for _, line := range slices.Concat(changing, reading) {
		args := strings.Fields(line)
		flag := args[len(args)-1]
		for second, refused := range map[string]bool{"a": false, "b": slices.Contains(changing, line)} {
			root := newRoot(nil)
			cmd, rest, err := root.Find(slices.Concat(args, []string{"a", flag, second}))
			if err = errors.Join(err, cmd.ParseFlags(rest)); err != nil {
				t.Fatal(err)
			}
			err = root.PersistentPreRunE(cmd, nil)
			if strings.Contains(fmt.Sprint(err), flag+" takes one value") != refused || settings.IsUsageError(err) != refused {
				t.Errorf("%s a %s %s: got %v", line, flag, second, err)
			}
			if got := cmd.Flag(flag[2:]).Value.String(); got != second {
				t.Errorf("%s a %s %s: the value is %q", line, flag, second, got)
			}
		}
	}
}
