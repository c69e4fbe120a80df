// Command counted is kvstore for a build with -cover. On SIGUSR1 it writes how often each block has run since the
// last signal, into the directory GOCOVERDIR. Then it creates the file done.PID there.
//
// Command statements copies this file into the last release.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime/coverage"
	"syscall"

	"kvstore/server/cli"
)

func main() {
	asked, dir := make(chan os.Signal, 1), os.Getenv("GOCOVERDIR")
	signal.Notify(asked, syscall.SIGUSR1)
	go func() {
		for range asked {
			err := errors.Join(coverage.WriteCountersDir(dir), coverage.ClearCounters(), coverage.WriteMetaDir(dir))
			if err = errors.Join(err, os.WriteFile(fmt.Sprintf("%s/done.%d", dir, os.Getpid()), nil, 0o600)); err != nil {
				panic(err)
			}
		}
	}()
	os.Exit(cli.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
