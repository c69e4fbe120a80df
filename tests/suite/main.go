// Command suite runs the tests of a suite, and fails unless each of them has run and passed.
//
//	go run ./tests/suite [-list] [-tags TAGS] SUITE[,SUITE] PACKAGE... [FLAG OF GO TEST...]
//
// The calls of package need at the beginning of a test decide its suite:
//
//	quick     no need; go test runs these by itself
//	long      Long, Redis, Root or Machine
//	release   Release
//
// The command takes the names from the source files. So it also notices a TestMain that runs
// nothing. It prints a line for each package and the output of failed tests, or with -v all output.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	flags := flag.NewFlagSet("suite", flag.ExitOnError)
	onlyLists := flags.Bool("list", false, "print the package and the name of each test, and run nothing")
	tags := flags.String("tags", "", "the build tags")
	if err := flags.Parse(args); err != nil || flags.NArg() < 2 {
		return errors.New("usage: suite [-list] [-tags TAGS] SUITE[,SUITE] PACKAGE... [FLAG OF GO TEST...]")
	}
	wanted, err := parseSuites(flags.Arg(0))
	if err != nil {
		return err
	}
	patterns, testFlags := cutAtFlag(flags.Args()[1:])
	tests, err := findTests(wanted, *tags, patterns)
	if err != nil {
		return err
	}
	if len(tests) == 0 {
		return fmt.Errorf("the suite %s has no test in %s", flags.Arg(0), strings.Join(patterns, " "))
	}
	if *onlyLists {
		for _, t := range tests {
			fmt.Fprintln(out, t.pkg, t.name)
		}
		return nil
	}
	return goTest(tests, slices.Concat([]string{"-tags=" + *tags}, selection(wanted, tests), testFlags), out)
}

func cutAtFlag(args []string) (before, from []string) {
	if i := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, "-") }); i >= 0 {
		return args[:i], args[i:]
	}
	return args, nil
}

// selection returns the arguments of go test that select some tests. The quick suite gets no -run,
// so a test that hides its need in a helper skips itself, and is reported.
func selection(wanted []suite, tests []test) []string {
	var packages, names []string
	for _, t := range tests {
		packages, names = append(packages, t.pkg), append(names, t.name)
	}
	packages = slices.Compact(packages)
	if slices.Equal(wanted, []suite{quick}) {
		return packages
	}
	return append(packages, "-run=^("+strings.Join(names, "|")+")$")
}

// goTest runs go test, and expects that some tests pass.
func goTest(expected []test, args []string, out io.Writer) error {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	r := newReport(out, slices.Contains(args, "-v"))
	if err := r.read(events); err != nil {
		return errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	if err := cmd.Wait(); err != nil {
		return errors.New("FAILED; see the lines with FAIL above")
	}
	return r.checkAllRan(expected)
}
