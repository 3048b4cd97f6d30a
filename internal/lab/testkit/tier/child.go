package tier

var childMains []func()

// RegisterChildMain adds a function that takes over the test binary if a test has started it as a child process, and
// that returns otherwise. Call it from init. TestMain cannot name the function, because the quick tier lacks its file.
func RegisterChildMain(maybeMain func()) { childMains = append(childMains, maybeMain) }

// MaybeChildMain calls the registered functions. Call it at the start of TestMain.
func MaybeChildMain() {
	for _, maybeMain := range childMains {
		maybeMain()
	}
}
