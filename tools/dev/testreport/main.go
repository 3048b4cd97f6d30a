package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func main() {
	repeat := flag.String("repeat", "make test", "the command that runs tests again, without its PKG and RUN")
	times := flag.String("times", "", "a file that gets the seconds of each package and each test")
	flag.Parse()
	if flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	r := newReport(os.Stdout, *repeat)
	r.verbose = slices.ContainsFunc(flag.Args(), func(arg string) bool {
		return arg == "-v" || strings.HasPrefix(arg, "-bench") || strings.HasPrefix(arg, "-list")
	})
	began := time.Now()
	cmd := exec.Command(flag.Arg(0), flag.Args()[1:]...)
	cmd.Stdout = r
	cmd.Stderr = os.Stderr
	err := cmd.Run()
	if err != nil && len(r.repeats) == 0 {
		fmt.Fprintln(os.Stderr, "The tests did not run to their end:", err)
		os.Exit(1)
	}
	r.summarize(time.Since(began))
	if *times != "" {
		if err := save(*times, r.times()); err != nil {
			fmt.Fprintln(os.Stderr, "The tests' times were not saved:", err)
			os.Exit(1)
		}
	}
	if err != nil {
		os.Exit(1)
	}
}

func save(file string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, data, 0o644)
}
