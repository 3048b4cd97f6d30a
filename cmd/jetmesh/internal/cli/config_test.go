package cli

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/testkit/clitest"
)

// config decodes `jetmesh config -o json`.
func config(t *testing.T, wantCode int, args ...string) (all map[string]settings.Effective, stdout, stderr string) {
	t.Helper()
	code, stdout, stderr := runCommand(t, append([]string{"config", "-o", "json"}, args...)...)
	if code != wantCode {
		t.Fatalf("config %q: code %d: %s", args, code, stderr)
	}
	var list []settings.Effective
	if err := json.Unmarshal([]byte(stdout), &list); err != nil {
		t.Fatalf("want a JSON list of settings, got %v: %s", err, stdout)
	}
	all = map[string]settings.Effective{}
	for _, s := range list {
		all[s.Name] = s
	}
	return all, stdout, stderr
}

func TestFlagsGoBeforeVariablesBeforeTheFile(t *testing.T) {
	t.Parallel()
	path := clitest.SettingsFile(t, "# of this machine", "schema: filed", "prefix: filed", "log-level: warn", "max-lag: 7", "retention: 96h", "database-url: postgres://filed/db")
	setVariable(t, "JETMESH_CONFIG", path)
	setVariable(t, "JETMESH_PREFIX", "varied")
	setVariable(t, "JETMESH_SCHEMA", "varied")
	setVariable(t, "JETMESH_RETENTION", "") // none
	setVariable(t, "DATABASE_URL", "postgres://alias/db")
	all, _, _ := config(t, exitOK, "--schema", "flagged")
	for name, want := range map[string][2]string{
		"schema":       {"flagged", "--schema"},
		"prefix":       {"varied", "JETMESH_PREFIX"},
		"log-level":    {"warn", path + ":4"},
		"max-lag":      {"7", path + ":5"},
		"retention":    {"96h0m0s", path + ":6"},
		"database-url": {"postgres://alias/db", "DATABASE_URL"},
		"config":       {path, "JETMESH_CONFIG"},
		"replicas":     {"same as existing streams, or 3 on a cluster", "default"},
		"nats-url":     {"", "default"},
	} {
		if got := all[name]; got.Value != want[0] || got.From != want[1] {
			t.Errorf("%s is %q from %q, want %q", name, got.Value, got.From, want)
		}
	}
	if got := all["max-lag"]; got.Variable != "JETMESH_MAX_LAG" || !slices.Contains(got.Commands, "serve") || len(all["schema"].Commands) != 0 {
		t.Errorf("want max-lag with its variable and the command serve, and schema for all commands, got %+v", got)
	}
	setVariable(t, "JETMESH_DATABASE_URL", "postgres://own/db")
	if all, _, _ := config(t, exitOK); all["database-url"].Value != "postgres://own/db" {
		t.Errorf("the alias goes before the variable: %+v", all["database-url"])
	}
	other := clitest.SettingsFile(t, "max-lag: 8")
	if all, _, _ := config(t, exitOK, "--config", other); all["max-lag"].Value != "8" || all["log-level"].From != "default" {
		t.Errorf("--config: got %+v, want max-lag 8 and the default log level", all)
	}
}

func TestEverythingWrongIsReportedAtOnceWithItsSource(t *testing.T) {
	t.Parallel()
	path := clitest.SettingsFile(t, "max-lag: many", "maxLags: 3", "prefix:", "replicas: [1]", "nats-url: {host: s3cret}", "prefix: a", "prefix: b", "nonsense: s3cret", "password: s3cret")
	setVariable(t, "JETMESH_CONFIG", path)
	setVariable(t, "JETMESH_CLAIM_TIMEOUT", "10")
	setVariable(t, "JETMESH_RETENTON", "96h")
	want := []string{
		path + ":1: max-lag must be a whole number", path + ":2: there is no setting maxLags; did you mean max-lag?", path + ":3: prefix has no value",
		path + ":4: replicas takes one value", path + ":5: nats-url holds nested settings", path + ":7: prefix was given before, in line 3",
		path + ":8: there is no setting nonsense\n", "JETMESH_CLAIM_TIMEOUT: claim-timeout must be a duration", "JETMESH_RETENTON: there is no such setting; did you mean JETMESH_RETENTION?",
		"--log-level must be",
	}
	code, _, errs := runCommand(t, "serve", "--log-level", "loud")
	for _, text := range want {
		if !strings.Contains(errs, text) {
			t.Errorf("serve does not say %q", text)
		}
	}
	if code != exitUsage || strings.Contains(errs, "s3cret") || t.Failed() {
		t.Errorf("want exit code 2 with every error and no secret, got exit code %d: %s", code, errs)
	}
	// config shows what is in force, and says the same.
	all, _, errs := config(t, exitUsage)
	if all["schema"].Value != "mesh" || !strings.Contains(errs, want[0]) || !strings.Contains(errs, want[7]) || strings.Count(errs, want[7]) != 1 {
		t.Errorf("config says %s", errs)
	}
	// A flag that cannot be read hides nothing.
	if code, _, errs := runCommand(t, "serve", "--max-lag", "x"); code != exitUsage || !strings.Contains(errs, `"--max-lag"`) || !strings.Contains(errs, want[7]) {
		t.Errorf("want exit code 2 with the errors of both flag and settings, got exit code %d: %s", code, errs)
	}
	// A command that does not take a setting does not read its value.
	setVariable(t, "JETMESH_RETENTON", "")
	if code, _, errs := runCommand(t, "migrate", "sql", "--config", clitest.SettingsFile(t, "max-lag: many")); code != exitOK {
		t.Errorf("want exit code 0, got exit code %d: %s", code, errs)
	}
}

func TestFilesThatAreNoSettings(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"- a":                       ":1: must be lines of the form",
		"a: [":                      "is not valid YAML",
		"nats-url: \"s3cret":        "is not valid YAML",
		"schema: a\n---\nschema: b": ":3: schema was given before, in line 1",
		"{}: a":                     "name is expected",
		"config: other.yaml":        "there is no setting config",
		"yes: true":                 "there is no setting yes",
		strings.Repeat("#", 2<<20):  "larger than",
	} {
		code, _, errs := runCommand(t, "migrate", "sql", "--config", clitest.SettingsFile(t, text))
		if code != exitUsage || !strings.Contains(errs, want) || strings.Contains(errs, "s3cret") {
			t.Errorf("%.40q: exit code %d, want 2 with %q and no secret: %.300s", text, code, want, errs)
		}
	}
	for _, text := range []string{"", "# nothing", "---\n", "x: &s mesh\nschema: *s"} {
		code, _, errs := runCommand(t, "migrate", "sql", "--config", clitest.SettingsFile(t, text))
		if want := strings.HasPrefix(text, "x:"); (code != exitOK) != want { // x is unknown, its anchor is not
			t.Errorf("%q: exit code %d, want failure: %t: %s", text, code, want, errs)
		}
	}
	if code, _, errs := runCommand(t, "migrate", "sql", "--config", "/nowhere/jetmesh.yaml"); code != exitUsage || !strings.Contains(errs, "/nowhere/jetmesh.yaml") {
		t.Errorf("want exit code 2 and the missing file's path, got exit code %d: %s", code, errs)
	}
}

// Kubernetes tells the pods of a service named jetmesh-nats where it is, and nats.conf has variables too.
func TestVariablesOfOthersAreLeftAlone(t *testing.T) {
	t.Parallel()
	setVariable(t, "JETMESH_NATS_PORT", "tcp://10.0.0.1:4222")
	setVariable(t, "JETMESH_NATS_SERVICE_HOST", "10.0.0.1")
	setVariable(t, "JETMESH_RELAY_PASSWORD", "s3cret")
	all, out, errs := config(t, exitOK)
	if all["nats-port"].From != "default" || !strings.Contains(errs, "JETMESH_NATS_SERVICE_HOST is not a jetmesh setting") || strings.Contains(out+errs, "s3cret") || strings.Contains(errs, "RELAY") {
		t.Errorf("want the default nats-port and a remark only about JETMESH_NATS_SERVICE_HOST, got %+v: %s", all["nats-port"], errs)
	}
	if code, _, errs := runCommand(t, "migrate", "sql"); code != exitOK || errs != "" {
		t.Errorf("want exit code 0 and empty stderr, got exit code %d: %s", code, errs)
	}
}

// A variable that is meant for serve must not decide what bench measures, or answer a question.
func TestWhatIsMeantForOneCallIsNoSetting(t *testing.T) {
	t.Parallel()
	names := map[string]string{}
	for _, cmd := range settings.CommandsOf(newRoot(nil)) {
		for name, f := range settings.FlagsOf(cmd) {
			kind := fmt.Sprint(f.Value.Type(), " ", f.DefValue)
			if before := names[name]; before != "" && before != kind {
				t.Errorf("--%s of %s is %s, elsewhere %s: one variable cannot mean both", name, cmd.Name(), kind, before)
			}
			names[name] = kind
		}
	}
	for _, name := range []string{"yes", "force", "to", "from", "events", "subscribers", "dry-run", "reason", "help"} {
		if names[name] != "" {
			t.Errorf("--%s is a setting", name)
		}
	}
}

// A flag that a command gets tomorrow is a setting without a word about it here.
func TestANewFlagIsASetting(t *testing.T) {
	t.Parallel()
	root := newRoot([]string{"JETMESH_NATS_HINTS=a,b"})
	var hints, colours []string
	cmd := &cobra.Command{Use: "new", RunE: func(*cobra.Command, []string) error { return nil }}
	cmd.Flags().StringSliceVar(&hints, "nats-hints", []string{"default"}, "")
	cmd.Flags().StringSliceVar(&colours, "colours", nil, "")
	root.AddCommand(cmd)
	root.SetArgs([]string{"new", "--config", clitest.SettingsFile(t, "colours: [red, 'green, blue']")})
	if err := root.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(hints, []string{"a", "b"}) || !slices.Equal(colours, []string{"red", "green, blue"}) {
		t.Errorf("want the hints [a b] and the colours red and 'green, blue', got %q, %q", hints, colours)
	}
}

func TestSecretsAreMasked(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"postgres://u:s3cret@h:5432/db?sslmode=require&password=s3cret&sslkey=/k.pem": "postgres://u:xxxxx@h:5432/db?sslmode=require&password=xxxxx&sslkey=/k.pem",
		"postgres://u@h1:1,h2:2/db":                                  "postgres://u@h1:1,h2:2/db",
		"postgres://u:s3cret@h1:1,h2:2/db":                           "postgres://u:xxxxx@h1:1,h2:2/db",
		"postgres://u:s3/cret@h/db":                                  "postgres://xxxxx",
		"postgres://u:s3?cret@h/db":                                  "postgres://xxxxx",
		"postgres://u:s3cret@%%%/db":                                 "postgres://u:xxxxx@%%%/db",
		"host=h user=u password=s3cret dbname=d":                     "host=h user=u password=xxxxx dbname=d",
		"host=h password = 's3 cr\\'et' dbname=d":                    "host=h password = xxxxx dbname=d",
		"nats://s3cret@h:4222":                                       "nats://xxxxx@h:4222",
		"nats://u:s3cret@h:4222,nats://v:s3cret@i,tls://j":           "nats://u:xxxxx@h:4222,nats://v:xxxxx@i,tls://j",
		"u:s3cret@h:4222":                                            "u:xxxxx@h:4222",
		"tls://h?p%61ssword=s3cret":                                  "tls://h?p%61ssword=xxxxx",
		"nats://127.0.0.1:4222":                                      "nats://127.0.0.1:4222",
		"SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY": "xxxxx",
	} {
		if got := settings.Mask("nats-url", value); got != want {
			t.Errorf("%s is shown as %s, want %s", value, got, want)
		}
	}
	for name, want := range map[string]string{"nats-creds": "/run/nats.creds", "nats-key": "/run/key.pem"} {
		if got := settings.Mask(name, want); got != want {
			t.Errorf("%s is shown as %s", name, got)
		}
	}
	setVariable(t, "JETMESH_NATS_URL", "nats://u:s3cret@h")
	if _, out, errs := config(t, exitOK, "--database-url", "postgres://u:s3cret@h/db"); strings.Contains(out+errs, "s3cret") || strings.Count(out, "u:xxxxx@h") != 2 {
		t.Errorf("want both passwords masked, got %s%s", out, errs)
	}
}
