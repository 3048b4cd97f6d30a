package guide

import "os"

// With CI set, TestContracts fails if contracts.json is out of date. Otherwise it would rewrite a tracked file.
func init() { os.Setenv("CI", "true") }
