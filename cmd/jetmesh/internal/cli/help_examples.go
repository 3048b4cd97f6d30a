package cli

// examples are those of the everyday commands. A test checks that each line is a valid command line.
var examples = map[string]string{
	"dev": `jetmesh dev
jetmesh dev --demo
jetmesh dev --databases ordering,payments,depot`,
	"serve": `jetmesh serve --listen 127.0.0.1:9464
jetmesh serve --roles admin --admin-listen 127.0.0.1:8080`,
	"migrate up": `jetmesh migrate up --database-url postgres://relay@localhost/shop`,
	"overview": `jetmesh overview
jetmesh overview --outbox billing`,
	"doctor": `jetmesh doctor
jetmesh doctor -o json`,
	"recover": `jetmesh recover --dry-run
jetmesh recover --database-url postgres://owner@localhost/billing`,
	"trace": `jetmesh trace O-3
jetmesh trace O-3 --tree`,
	"events ls": `jetmesh events ls --consumer mail --status exhausted --since 24h
jetmesh events ls --error-text "connection refused"`,
	"events show":    `jetmesh events show 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06`,
	"events summary": `jetmesh events summary --errors    # failures, grouped by cause`,
	"events replay": `jetmesh events replay 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06 --reason "template added"
jetmesh events replay --consumer mail --dry-run
jetmesh events replay --consumer mail --per-second 200`,
	"events skip":    `jetmesh events skip --group 5e3f0c9a1b7d2468 --reason "test orders"`,
	"dead ls":        `jetmesh dead ls --subscription stats`,
	"dead replay":    `jetmesh dead replay 17`,
	"subs ls":        `jetmesh subs ls --health`,
	"subs show":      `jetmesh subs show mail`,
	"subs pause":     `jetmesh subs pause mail --until 30m --reason "the mail server is down"`,
	"subs resume":    `jetmesh subs resume mail`,
	"topics ls":      `jetmesh topics ls`,
	"topics rebuild": `jetmesh topics rebuild search --from oldest --reset`,
	"sagas ls":       `jetmesh sagas ls --outcome dead`,
	"sagas flows":    `jetmesh sagas flows --state running`,
	"webhooks ls":    `jetmesh webhooks ls`,
	"webhooks show":  `jetmesh webhooks show acme`,
}
