package natstest

import (
	"log"
	"os"

	"jetmesh/internal/devserver/natsd"
)

// ForExample runs a server with an empty store for an example, which has no testing.TB.
func ForExample() (url string, stop func()) {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	dir, err := os.MkdirTemp("", "jetmesh-example-")
	check(err)
	s, err := natsd.Start(natsd.Config{ConfigText: []byte("jetstream { max_memory_store: 64MB, max_file_store: 10GB }"), StoreDir: dir, Port: -1})
	check(err)
	return s.URL(), func() {
		check(s.Stop())
		check(os.RemoveAll(dir))
	}
}
