package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

func main() {
	repeat := flag.String("repeat", "make test", "the command that runs tests again, without its PKG and RUN")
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
	if err != nil {
		os.Exit(1)
	}
}
