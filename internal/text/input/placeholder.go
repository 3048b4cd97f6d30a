package input

import "regexp"

// variable matches how shells, Compose, Kubernetes, Windows and templates refer to a variable.
const variable = `\$\{[A-Za-z_][^{}]*\}|\$\([A-Z_][A-Z0-9_]*\)|\{\{ *[.$A-Za-z_][^{}]*\}\}`

// bareVariable also occurs inside passwords, so it counts only where it stands alone.
const bareVariable = `\$[A-Z_][A-Z0-9_]+|%[A-Z_][A-Z0-9_]{2,}%`

var (
	onlyVariable = regexp.MustCompile(`^(?:` + variable + `|` + bareVariable + `)$`)
	anyVariable  = regexp.MustCompile(variable + `|(?:^|[ :=])(?:` + bareVariable + `)(?:$|[ @/&])`)
)

// HasVariable reports whether a value seems to hold a variable that nothing has replaced, such as ${SECRET}.
func HasVariable(value string) bool { return anyVariable.MatchString(value) }
