package postgres

import (
	"context"
	"fmt"
	"os"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
)

// helperDir makes the test binary another owner of a server in that folder.
const helperDir = "JETMESH_POSTGRES_HELPER"

func TestMain(m *testing.M) {
	if dir := os.Getenv(helperDir); dir != "" {
		s, err := Start(context.Background(), Config{Dir: dir})
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		fmt.Println(s.Pid())
		<-s.Done()
		os.Exit(2)
	}
	os.Exit(leaktest.Run(m.Run))
}
