package cli

// examples are those of the everyday commands. A group shows the first of each of its commands. A test checks that each
// line is a valid command line.
var examples = map[string]string{
	"": `jetmesh dev                                    # run a whole mesh on this machine
jetmesh overview                               # what needs attention?
jetmesh trace O-3                              # what became of this order, event or key?
jetmesh subs ls                                # do the subscribers keep up?
jetmesh events summary --errors                # failures, grouped by cause
jetmesh events ls --status exhausted           # events without an attempt left
jetmesh events ls --status waiting             # events that wait, and why
jetmesh events show ID                         # payload, attempts and errors
jetmesh events replay --subscriber mail        # after a fix, run its failed events again
jetmesh events skip ID --reason "test order"   # drop an event
jetmesh subs pause mail --until 30m            # let its events wait
jetmesh doctor                                 # check the servers and the setup`,
	"dev": `jetmesh dev
jetmesh dev --demo
jetmesh dev --databases ordering,payments,depot`,
	"serve": `jetmesh serve --listen 127.0.0.1:9464
jetmesh serve --roles admin --admin-listen 127.0.0.1:8080`,
	"setup": `jetmesh setup
jetmesh setup --grant service=shop`,
	"migrate up": `jetmesh migrate up --database-url postgres://relay@localhost/shop`,
	"overview": `jetmesh overview
jetmesh overview --outbox billing`,
	"doctor": `jetmesh doctor
jetmesh doctor --all`,
	"recover": `jetmesh recover --dry-run
jetmesh recover --database-url postgres://owner@localhost/billing`,
	"trace": `jetmesh trace O-3
jetmesh trace O-3 --timeline`,
	"events ls": `jetmesh events ls --subscriber mail --status exhausted --since 24h
jetmesh events ls --status waiting,running --tenant acme
jetmesh events ls --error-text "connection refused"`,
	"events show":    `jetmesh events show 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06`,
	"events summary": `jetmesh events summary --errors    # failures, grouped by cause`,
	"events replay": `jetmesh events replay --subscriber mail --dry-run
jetmesh events replay 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06 --reason "template added"
jetmesh events replay --subscriber mail --per-second 200`,
	"events skip": `jetmesh events skip --group 5e3f0c9a1b7d2468 --reason "test orders"
jetmesh events skip --subscriber mail --status waiting --since 10m --reason "bad import"`,
	"events cancel":             `jetmesh events cancel 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06 --retry`,
	"dead ls":                   `jetmesh dead ls --subscriber stats`,
	"dead replay":               `jetmesh dead replay 17`,
	"subs ls":                   `jetmesh subs ls`,
	"subs show":                 `jetmesh subs show mail`,
	"subs pause":                `jetmesh subs pause mail --until 30m --reason "the mail server is down"`,
	"subs resume":               `jetmesh subs resume mail`,
	"topics ls":                 `jetmesh topics ls`,
	"topics rebuild":            `jetmesh topics rebuild search --from oldest --reset`,
	"sagas ls":                  `jetmesh sagas ls --outcome dead`,
	"sagas flows":               `jetmesh sagas flows --state running`,
	"webhooks ls":               `jetmesh webhooks ls`,
	"webhooks show":             `jetmesh webhooks show acme`,
	"webhooks create":           `jetmesh webhooks create --name acme --url https://acme.example/hooks --topic order.placed --tenant acme`,
	"webhooks deliveries":       `jetmesh webhooks deliveries acme --outcome failed`,
	"webhooks replay-exhausted": `jetmesh webhooks replay-exhausted acme --since 3d`,
	"webhooks resend": `jetmesh webhooks resend acme --since 3h --until 1h
jetmesh webhooks resend acme 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06`,
	"sagas replay": `jetmesh sagas replay 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06`,
	"jobs ls":      `jetmesh jobs ls`,
	"published ls": `jetmesh published ls --type order.placed --since 1h`,
	"scheduled ls": `jetmesh scheduled ls --subscriber mail`,
	"recurring ls": `jetmesh recurring ls`,
	"commands ls":  `jetmesh commands ls --status exhausted`,
	"audit":        `jetmesh audit --since 24h`,
}
