package main

import (
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/admin/client"
	"jetmesh/internal/input"
)

func TestEveryDurationFlagTakesDays(t *testing.T) {
	t.Parallel()
	count := 0
	for _, cmd := range commandsOf(newRoot()) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			count++
			if err := (given{from: "a variable", text: "2d"}).set(f); err != nil || f.Value.String() != "48h0m0s" {
				t.Errorf("%s --%s: %s, %v", cmd.CommandPath(), f.Name, f.Value, err)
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

func TestEndpointsOfAllDocumentsAreRead(t *testing.T) {
	t.Parallel()
	got, err := readEndpoints(settingsFile(t, "a:", "  endpoint: https://a.example", "---", "b:", "  endpoint: https://b.example", "  disable-after: 3d",
		"  secrets: [{value: 00112233, not-after: 2030-05-06 07:00:00+02}]"))
	if err != nil || len(got) != 2 {
		t.Fatalf("%v, %v", got, err)
	}
	b := got["b"]
	if b.DisableAfter != 72*time.Hour || b.Secrets[0].Value != "00112233" || !b.Secrets[0].NotAfter.Equal(time.Date(2030, 5, 6, 5, 0, 0, 0, time.UTC)) {
		t.Errorf("%v, %+v", b.DisableAfter, b.Secrets)
	}
}

func TestCommandsTakeFilesAsPeopleSaveThem(t *testing.T) {
	o := operated(t)
	token := settingsFile(t, input.BOM+" "+os.Getenv("JETMESH_TOKEN")+"\r\n")
	o.expect(exitOK, "", "", "events ls --since 2020-01-31 --admin-timeout 1d --token-file", token, "--until", "2020-02-01 08:00:00.5+01")
	o.expect(exitUsage, "", "time zone", "events ls --since", "2020-01-31 08:00:00")

	const enqueue = "events enqueue --consumer mall --type a --aggregate-type order --aggregate-id 1 --payload-file"
	id := strings.Fields(o.expect(exitOK, "", "", enqueue, settingsFile(t, input.BOM+`{"city":"Köln"}`)))[1]
	o.expect(exitOK, "Köln", "", "events show", `"`+strings.ToUpper(id)+`"`)
	o.expect(exitOK, "", "", enqueue, settingsFile(t, input.BOM+"{}"), "--content-type", "application/vnd.shop+json")
	o.expect(exitUsage, "", "line 2, column 9", enqueue, settingsFile(t, "{", `"city": Köln}`))

	o.expect(exitOK, "event type b is stored", "", "webhooks types apply",
		settingsFile(t, `a: {description: "x\/y", example: [00501, 2030-05-06]}`, "---", "b: {description: B, schema: {maximum: 9007199254740993}}"))
	listed := strings.Join(strings.Fields(o.expect(exitOK, "x/y", "", "webhooks types ls -o json")), "")
	if !strings.Contains(listed, `["00501","2030-05-06"]`) || !strings.Contains(listed, "9007199254740993") {
		t.Error(listed)
	}

	for text, cause := range map[string]string{input.BOM + hookSecret: "byte order mark", " " + hookSecret: "begins with a space"} {
		for _, line := range []string{"webhooks create --name a --url https://a.example", "webhooks update " + id, "webhooks rotate " + id, "rules create --name a --to webhook:https://a.example"} {
			o.expect(exitUsage, "", cause, line, "--secret-file", settingsFile(t, text))
		}
	}
}

func TestOtherPayloadsKeepTheirByteOrderMark(t *testing.T) {
	t.Parallel()
	n := newRecord{contentType: "text/csv"}
	if err := n.setPayload([]byte(input.BOM + "1")); err != nil || n.base64 != base64.StdEncoding.EncodeToString([]byte(input.BOM+"1")) {
		t.Errorf("%q, %v", n.base64, err)
	}
}

func TestIDsComeFromPsqlAndNamesStayAsWritten(t *testing.T) {
	t.Parallel()
	const id = "019B0000-AAAA-7BBB-8CCC-00000000000A"
	for _, c := range []struct {
		kind  kind
		stdin string
		want  []string
	}{
		{ofEvents, input.BOM + " seq | id\r\n-----+----\r\n 7 | " + id + "\r\n(1 row)\r\n", []string{strings.ToLower(id)}},
		{ofDeadLetters, "seq,id\n7," + id, []string{"7"}},
		{ofSubscriptions, "id\n" + id, []string{"id", id}},
	} {
		cmd := &cobra.Command{}
		cmd.SetIn(strings.NewReader(c.stdin))
		if got, err := c.kind.ids(cmd, []string{"-"}); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%q: %q, %v", c.stdin, got, err)
		}
	}
}

func TestCredentialsOfOtherServersDropTheByteOrderMark(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{input.BOM + "pass word\r\n": "pass word", "": ""} {
		n := notifySettings{passwordFile: settingsFile(t, text)}
		if cfg, err := n.config(nil); err != nil || cfg.SMTP.Password != want {
			t.Errorf("%q: %q, %v", text, cfg.SMTP.Password, err)
		}
	}
	n := notifySettings{passwordFile: settingsFile(t, "password \n")}
	if _, err := n.config(nil); err == nil || !strings.Contains(err.Error(), "JETMESH_SMTP_PASSWORD") {
		t.Errorf("a password that ends with a space: %v", err)
	}

	var f hookOptions
	var endpoint client.WebhookEndpointInput
	cmd := &cobra.Command{}
	f.register(cmd)
	if err := cmd.ParseFlags([]string{"--oauth-secret-file", settingsFile(t, input.BOM+" s3cret")}); err != nil {
		t.Fatal(err)
	}
	if err := f.apply(cmd, &endpoint); err != nil || endpoint.Oauth.ClientSecret != "s3cret" {
		t.Errorf("%+v, %v", endpoint.Oauth, err)
	}

	dir := t.TempDir()
	newAuthority(t, dir, "ca")
	public := newSeed(t, dir, "user")
	marked := func(name string) string {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return settingsFile(t, input.BOM+strings.ReplaceAll(string(data)+"\n", "\n", "\r\n"))
	}
	opts, err := (&natsSettings{ca: marked("ca.pem"), cert: marked("ca.pem"), key: marked("ca-key.pem"), nkey: marked("user.nk")}).read()
	var got nats.Options
	for _, opt := range opts {
		if err := opt(&got); err != nil {
			t.Error(err)
		}
	}
	if err != nil || got.Nkey != public || got.RootCAsCB == nil || got.TLSCertCB == nil {
		t.Errorf("NATS key %q, %v", got.Nkey, err)
	}

	seed, _ := os.ReadFile(filepath.Join(dir, "user.nk")) // marked has read it
	write(t, filepath.Join(dir, "user.creds"), []byte("-----BEGIN NATS USER JWT-----\na.b.c\n------END NATS USER JWT------\n\n"+
		"-----BEGIN USER NKEY SEED-----\n"+string(seed)+"\n------END USER NKEY SEED------"))
	if err := natsCredentials(marked("user.creds"))(&got); err != nil {
		t.Fatal(err)
	}
	jwt, jwtErr := got.UserJWT()
	signature, signErr := got.SignatureCB([]byte("nonce"))
	user, err := nkeys.FromPublicKey(public)
	if err := errors.Join(err, jwtErr, signErr); err != nil || jwt != "a.b.c" || user.Verify([]byte("nonce"), signature) != nil {
		t.Errorf("NATS credentials: %q, %v", jwt, err)
	}
}
