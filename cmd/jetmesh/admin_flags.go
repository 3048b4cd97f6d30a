package main

import (
	"time"

	"github.com/spf13/pflag"
)

// adminAPI hold the admin API's address and token.
type adminAPI struct {
	url, token, tokenFile string
	timeout               time.Duration
	output                outputFormat
}

const adminURLFlag = "admin-url"

func (a *adminAPI) register(flags *pflag.FlagSet) {
	flags.StringVar(&a.url, adminURLFlag, "http://127.0.0.1:8080", "the admin server (JETMESH_ADMIN_URL)")
	flags.StringVar(&a.token, "token", "", "admin API token; prefer JETMESH_TOKEN, since other users can see command lines")
	flags.StringVar(&a.tokenFile, "token-file", "", "file that holds the token (JETMESH_TOKEN_FILE)")
	flags.DurationVar(&a.timeout, "admin-timeout", 0, "timeout of a request, including retries (default 30s)")
	a.output.registerFlag(flags)
}
