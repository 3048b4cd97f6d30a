//go:build full

package webhook_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"jetmesh"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/webhook"
)

// verify is the guide's, letter for letter.
func verify(secret, id, timestamp, signatures string, body []byte, now int64) bool {
	sent, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil || sent < now-300 || sent > now+300 {
		return false
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
	if err != nil {
		return false
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(id + "." + timestamp + "."))
	mac.Write(body)
	want := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	return slices.ContainsFunc(strings.Fields(signatures), func(got string) bool {
		return hmac.Equal([]byte(got), []byte(want))
	})
}

func guideBlock(language string) string {
	_, rest, _ := strings.Cut(jetmesh.WebhookGuide, "```"+language+"\n")
	block, _, _ := strings.Cut(rest, "```")
	return block
}

// signedRequest returns the arguments of verify for a real request, signed by both schemes while a secret is being replaced.
func signedRequest(t *testing.T, secret string) []string {
	r := newReceiver(t, nil)
	e, event := endpoint(r.URL), meshtest.Event("webhook")
	e.Scheme = webhook.SchemeBoth
	e.Secrets = []webhook.Secret{{Value: "whsec_" + strings.Repeat("B", 32)}, {Value: secret}}
	if a := send(t, e, event); a.Err != nil {
		t.Fatal(a.Err)
	}
	h := r.all()[0].Header
	return []string{secret, h.Get("Webhook-Id"), h.Get("Webhook-Timestamp"), h.Get("Webhook-Signature"), string(event.Payload), h.Get("Webhook-Timestamp")}
}

// A verifyCase is the arguments of verify, and its result.
type verifyCase struct {
	args []string
	want bool
}

func changed(args []string, i int, value string) verifyCase {
	args = slices.Clone(args)
	args[i] = value
	return verifyCase{args, false}
}

var wrongSecret = "whsec_" + strings.Repeat("A", 32)

// runVerifier gives a program one case on each line, with tabs between the arguments. It must print 1 or 0 for each, and nothing else.
func runVerifier(t *testing.T, cases []verifyCase, file, source string, command ...string) {
	t.Helper()
	program := command[0]
	if program == "java" {
		program = "javac" // running a source file takes a JDK
	}
	tooltest.Install(t, "receivers.sh", program)
	tooltest.Need(t, program, program, "--version")
	file = filepath.Join(t.TempDir(), file)
	if err := os.WriteFile(file, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	var lines []string
	want := ""
	for _, c := range cases {
		lines = append(lines, strings.Join(c.args, "\t"))
		want += map[bool]string{true: "1", false: "0"}[c.want]
	}
	cmd := exec.CommandContext(t.Context(), command[0], append(command[1:], file)...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n"))
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
		t.Errorf("%s printed %s (%v), want %s", command[0], out, err, want)
	}
}

const (
	nodeMain = `
for (const line of (await import('node:fs')).readFileSync(0, 'utf8').split('\n')) {
  const a = line.split('\t');
  process.stdout.write(verify(a[0], a[1], a[2], a[3], Buffer.from(a[4]), Number(a[5])) ? '1' : '0');
}`
	pythonMain = `
import sys
for line in sys.stdin.buffer.read().decode().split("\n"):
    a = line.split("\t")
    print(int(verify(*a[:4], a[4].encode(), int(a[5]))), end="")`
	phpMain = `
foreach (explode("\n", stream_get_contents(STDIN)) as $line) {
    echo (int) verify(...explode("\t", $line));
}`
	javaMain = `
public static void main(String[] args) throws Exception {
    for (String line : new String(System.in.readAllBytes(), UTF_8).split("\n")) {
        String[] a = line.split("\t");
        System.out.print(verify(a[0], a[1], a[2], a[3], a[4].getBytes(UTF_8), Long.parseLong(a[5])) ? 1 : 0);
    }
}}`
)

func TestGuideVerifiesInEveryLanguage(t *testing.T) {
	t.Parallel()
	v := map[string]string{}
	for line := range strings.Lines(guideBlock("text")) {
		name, value, _ := strings.Cut(line, " ")
		v[name] = strings.TrimSpace(value)
	}
	at, _ := strconv.ParseInt(v["timestamp"], 10, 64)
	m := webhook.Message{Method: "POST", Path: "/hooks", Query: "shop=1", Timestamp: at, EventID: v["id"], Body: []byte(v["body"])}
	if got, err := webhook.Sign(v["secret"], m); err != nil || got != v["sha256"] {
		t.Errorf("Sign = %s, %v; want the guide's %s", got, err, v["sha256"])
	}
	vector, sent := []string{v["secret"], v["id"], v["timestamp"], v["standard"], v["body"], v["timestamp"]}, signedRequest(t, v["secret"])
	cases := []verifyCase{
		{vector, true}, {sent, true}, changed(sent, 0, wrongSecret), changed(sent, 1, "other"), changed(sent, 2, "soon"), changed(sent, 3, ""),
		changed(sent, 3, "v1,ü"), changed(sent, 4, "{}"), changed(vector, 5, fmt.Sprint(at+301)), changed(vector, 5, fmt.Sprint(at-301)),
	}
	t.Run("Go", func(t *testing.T) {
		if source, err := os.ReadFile("guide_test.go"); err != nil || !strings.Contains(string(source), "letter.\n"+guideBlock("go")+"\n") {
			t.Errorf("the guide has another function than this file (%v)", err)
		}
		for _, c := range cases {
			now, _ := strconv.ParseInt(c.args[5], 10, 64)
			if verify(c.args[0], c.args[1], c.args[2], c.args[3], []byte(c.args[4]), now) != c.want {
				t.Errorf("%q: want %t", c.args, c.want)
			}
		}
	})
	t.Run("Node", func(t *testing.T) { runVerifier(t, cases, "v.mjs", guideBlock("js")+nodeMain, "node") })
	t.Run("Python", func(t *testing.T) { runVerifier(t, cases, "v.py", guideBlock("python")+pythonMain, "python3") })
	t.Run("PHP", func(t *testing.T) { runVerifier(t, cases, "v.php", guideBlock("php")+phpMain, "php") })
	t.Run("Java", func(t *testing.T) {
		runVerifier(t, cases, "Webhooks.java", strings.TrimSuffix(guideBlock("java"), "}\n")+javaMain, "java", "-XX:TieredStopAtLevel=1")
	})
}

// The Go module of Standard Webhooks holds the libraries of other languages too. The sha256= entry must cause no other error there than
// their own for a wrong signature.
func TestOfficialLibrariesRejectAWrongSecretCleanly(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/standard-webhooks/standard-webhooks/libraries").Output()
	if err != nil {
		t.Fatal(err)
	}
	dir, sent := strings.TrimSpace(string(out)), signedRequest(t, "whsec_"+strings.Repeat("C", 32))
	cases := []verifyCase{{sent, true}, changed(sent, 0, wrongSecret)}
	t.Run("Python", func(t *testing.T) {
		runVerifier(t, cases, "v.py", fmt.Sprintf(`
import sys
sys.path.insert(0, %q)
from standardwebhooks.webhooks import Webhook, WebhookVerificationError
def verify(secret, id, timestamp, signatures, body, now):
    try:
        return bool(Webhook(secret).verify(body, {"webhook-id": id, "webhook-timestamp": timestamp, "webhook-signature": signatures}))
    except WebhookVerificationError:
        return False`, dir+"/python")+pythonMain, "python3", "-B")
	})
	t.Run("PHP", func(t *testing.T) {
		runVerifier(t, cases, "v.php", fmt.Sprintf(`<?php
spl_autoload_register(fn ($class) => require %q . strtr(strstr($class, '\\'), '\\', '/') . '.php');
function verify($secret, $id, $timestamp, $signatures, $body, $now) {
    try {
        return (bool) (new StandardWebhooks\Webhook($secret))->verify($body, ['webhook-id' => $id, 'webhook-timestamp' => $timestamp, 'webhook-signature' => $signatures]);
    } catch (StandardWebhooks\Exception\WebhookVerificationException $e) {
        return false;
    }
}`, dir+"/php/src")+phpMain, "php")
	})
}
