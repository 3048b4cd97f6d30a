//go:build full

package cli

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/text/input"
)

func TestCommandsTakeFilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	o := operated(t)
	token := clitest.SettingsFile(t, input.BOM+" "+clitest.Variable(t, "JETMESH_TOKEN")+"\r\n")
	o.expect(exitOK, "", "", "events ls --since 2020-01-31 --admin-timeout 1d --token-file", token, "--until", "2020-02-01 08:00:00.5+01")
	o.expect(exitUsage, "", "time zone", "events ls --since", "2020-01-31 08:00:00")

	const enqueue = "events enqueue --subscriber mall --type a --aggregate-type order --aggregate-id 1 --payload-file"
	id := strings.Fields(o.expect(exitOK, "", "", enqueue, clitest.SettingsFile(t, input.BOM+`{"city":"Köln"}`)))[1]
	o.expect(exitOK, "Köln", "", "events show", `"`+strings.ToUpper(id)+`"`)
	o.expect(exitOK, "", "", enqueue, clitest.SettingsFile(t, input.BOM+"{}"), "--content-type", "application/vnd.shop+json")
	o.expect(exitUsage, "", "line 2, column 9", enqueue, clitest.SettingsFile(t, "{", `"city": Köln}`))

	o.expect(exitOK, "event type b is stored", "", "webhooks types apply",
		clitest.SettingsFile(t, `a: {description: "x\/y", example: [00501, 2030-05-06]}`, "---", "b: {description: B, schema: {maximum: 9007199254740993}}"))
	listed := strings.Join(strings.Fields(o.expect(exitOK, "x/y", "", "webhooks types ls -o json")), "")
	if !strings.Contains(listed, `["00501","2030-05-06"]`) || !strings.Contains(listed, "9007199254740993") {
		t.Errorf("want 00501, 2030-05-06 and 9007199254740993 unchanged, got %v", listed)
	}

	for text, cause := range map[string]string{input.BOM + hookSecret: "byte order mark", " " + hookSecret: "begins with a space"} {
		for _, line := range []string{"webhooks create --name a --url https://a.example", "webhooks update " + id, "webhooks rotate " + id, "rules create --name a --to webhook:https://a.example"} {
			o.expect(exitUsage, "", cause, line, "--secret-file", clitest.SettingsFile(t, text))
		}
	}
}
