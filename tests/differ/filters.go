package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strings"

	"kvstore/tests/lab"
)

// filterCalls are the calls that Kvrocks can judge, with a choice at each bar. It has other hashes and sizes, so the
// rates are low, and nothing asks for a size or a dump. Redis and kvstore also differ from it in a lookup of another
// type, and in the replies that follow the first error of a full filter.
var filterCalls = []string{
	"BF.RESERVE a|b|text 1e-9|1e-9|0|1|x 1|2|5|900|0|-1|x",
	"BF.RESERVE a|b 1e-9 1|2|5 EXPANSION 1|2|3|-1|x",
	"BF.RESERVE fixed 1e-9 1|3 NONSCALING",
	"BF.RESERVE a 1e-9 1 NONSCALING EXPANSION 2",
	"BF.INSERT a|b|text CAPACITY 1|3|0 ERROR 1e-9|1e-9|2 EXPANSION 1|4 ITEMS # #",
	"BF.INSERT fixed CAPACITY 2 ERROR 1e-9 NONSCALING ITEMS #",
	"BF.INSERT a|b NOCREATE ITEMS # #",
	"BF.ADD a|b|fixed|text #",
	"BF.MADD a|b|text # # #",
	"BF.EXISTS a|b|fixed #",
	"BF.MEXISTS a|b|fixed # # #",
	"BF.CARD a|b|fixed|text",
	"BF.INFO a|b|fixed|text CAPACITY|FILTERS|ITEMS|EXPANSION|x",
	"TYPE|EXISTS|DEL|PERSIST|EXPIRETIME a|b|fixed",
	"EXPIREAT a|b 4000000000",
	"RENAME a|b a|b",
}

func drawFilterCall(r *rand.Rand) (args []string) {
	for word := range strings.FieldsSeq(filterCalls[r.IntN(len(filterCalls))]) {
		choices := strings.Split(strings.ReplaceAll(word, "#", fmt.Sprint("item", r.IntN(20))), "|")
		args = append(args, choices[r.IntN(len(choices))])
	}
	return args
}

// gist returns a reply without the texts of errors. Kvrocks puts a single figure of BF.INFO into no array.
func gist(r lab.Reply) string {
	switch {
	case r.Error:
		return "an error"
	case len(r.Items) == 1:
		return gist(r.Items[0])
	}
	return r.String()
}

// compareFilters runs the same stories on Kvrocks and on the judge of modules.
func (s *search) compareFilters() error {
	server := &lab.Server{Name: "kvrocks", Host: &lab.Host{}, Dir: filepath.Join(s.dir, "kvrocks")}
	addresses, err := lab.FreeAddresses(server.Host, 1)
	if err != nil {
		return err
	}
	ip, port, _ := net.SplitHostPort(addresses[0])
	server.Command = []string{s.kvrocks, "--bind", ip, "--port", port, "--dir", server.Dir, "--pidfile", filepath.Join(server.Dir, "pid"), "--workers", "1"}
	if err := server.Start(); err != nil {
		return err
	}
	defer server.Kill()
	ctx, cancel := context.WithTimeout(context.Background(), lab.Patience)
	defer cancel()
	var kvrocks *lab.Conn
	if err := server.Await(ctx, "it listens", func() bool { kvrocks, _ = lab.Dial(addresses[0], lab.Patience); return kvrocks != nil }); err != nil {
		return err
	}
	defer kvrocks.Close()
	return compareStories(s.modules.conns[0], kvrocks, rand.New(rand.NewPCG(s.seed, 0)))
}

func compareStories(node, kvrocks *lab.Conn, r *rand.Rand) error {
	const stories, steps = 100, 40
	cutShort := 0
	for range stories {
		calls := [][]string{{"SET", "text", "v"}}
		for range steps {
			calls = append(calls, drawFilterCall(r))
		}
		err := compareCalls(node, kvrocks, append(calls, strings.Fields("DEL a b fixed text")))
		if errors.Is(err, errFalsePositive) && cutShort < stories/2 {
			cutShort++
		} else if err != nil {
			return err
		}
	}
	fmt.Printf("Kvrocks agrees on %d stories with filters; a false positive has ended %d early\n", stories, cutShort)
	return nil
}

// errFalsePositive ends a story. With the hashes of Redis, a layer of a few bytes has far more of them than its rate.
var errFalsePositive = errors.New("too many false positives")

// isFalsePositive reports whether the first difference of two replies is that only kvstore claims to have an item.
func isFalsePositive(call []string, got, want lab.Reply) bool {
	for i := range min(len(got.Items), len(want.Items)) {
		if gist(got.Items[i]) != gist(want.Items[i]) {
			return isFalsePositive(call, got.Items[i], want.Items[i])
		}
	}
	claims := map[string]string{"BF.ADD": ":0", "BF.MADD": ":0", "BF.INSERT": ":0", "BF.EXISTS": ":1", "BF.MEXISTS": ":1"}
	return got.String() == claims[call[0]]
}

func compareCalls(node, kvrocks *lab.Conn, calls [][]string) error {
	ours, ourErr := node.Pipeline(lab.Patience, calls...)
	theirs, theirErr := kvrocks.Pipeline(lab.Patience, calls...)
	if err := errors.Join(ourErr, theirErr); err != nil {
		return err
	}
	for i, call := range calls {
		if got, want := ours[i], theirs[i]; gist(got) != gist(want) {
			err := fmt.Errorf("%v: kvstore replies %v, and Kvrocks %v, after %v", call, got, want, calls[:i])
			if isFalsePositive(call, got, want) {
				return errors.Join(errFalsePositive, err)
			}
			return err
		}
	}
	return nil
}
