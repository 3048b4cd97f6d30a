//go:build full

package outboxtest_test

import "testing"

func TestExamples(test *testing.T) {
	for name, example := range map[string]func(){"New": ExampleNew, "Publish": ExamplePublish, "Advance": ExampleEnv_Advance} {
		test.Run(name, func(test *testing.T) {
			t = test
			example()
		})
	}
}
