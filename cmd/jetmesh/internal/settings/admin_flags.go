package settings

import (
	"time"

	"github.com/spf13/pflag"
)

// adminFlags holds the flags of commands that call the admin API.
type adminFlags struct {
	URL, Token, TokenFile string
	Outbox                string
	Timeout               time.Duration
	Output                OutputFormat
}

// AdminURLFlag is the name of the flag that holds the admin server's address.
const AdminURLFlag = "admin-url"

// DefaultAdminURL is the default of that flag.
const DefaultAdminURL = "http://127.0.0.1:8080"

func (a *adminFlags) Register(flags *pflag.FlagSet) {
	a.RegisterConnection(flags)
	flags.StringVar(&a.Outbox, "outbox", "", "name of the outbox to work in (default: the admin server's own)")
	// A forgotten variable would narrow every trace to one outbox, and commands that connect to Postgres would ignore it.
	flags.Lookup("outbox").Annotations = map[string][]string{commandLineOnlyAnnotation: {"true"}}
	a.Output.registerFlag(flags)
}

// RegisterConnection adds only the flags that reach the admin server.
func (a *adminFlags) RegisterConnection(flags *pflag.FlagSet) {
	flags.StringVar(&a.URL, AdminURLFlag, DefaultAdminURL, "the admin server (JETMESH_ADMIN_URL)")
	flags.StringVar(&a.Token, "token", "", "admin API token; prefer JETMESH_TOKEN, since other users can see command lines")
	flags.StringVar(&a.TokenFile, "token-file", "", "file that holds the token (JETMESH_TOKEN_FILE)")
	flags.DurationVar(&a.Timeout, "admin-timeout", 0, "timeout of a request, including retries (default 30s)")
}
