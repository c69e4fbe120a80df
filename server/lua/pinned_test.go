package lua

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	e := NewEngine(Options{})
	sum, _ := hex.DecodeString("e0e1f9fabfc9d4800c877a703b823ac0578ff8db") // of the script below
	digest := string(sum)
	const early, late = "\x00\x00\x00\x00\x00\x00\x00\x05", "\x7f\x00\x00\x00\x00\x00\x00\x00"
	for i, request := range []string{"\x01" + early + "\x01return 1", "\x02" + digest, "\x03" + digest + strings.Repeat("0", 20), "\x05", "\x04" + late, "\x06", "\x02" + digest} {
		answer, err := e.Serve(t.Context(), []byte(request))
		if err != nil {
			t.Fatalf("%q: %v", request, err)
		}
		p.Check(fmt.Sprintf("%d, request %d", i, request[0]), answer)
	}
}

func TestPinned020Functions(t *testing.T) {
	p := pinned.Open(t)
	e := NewEngine(Options{})
	answer, err := e.Serve(t.Context(), []byte{requestKillFunctions})
	if err != nil {
		t.Fatal(err)
	}
	p.Check(fmt.Sprint("request ", requestKillFunctions), answer)
	l, err := e.NewLibrary(t.Context(), []byte("#!lua name=l\nredis.register_function{function_name='f', callback=function() end, description='d', flags={'no-writes'}}"))
	if err != nil {
		t.Fatal(err)
	}
	p.Check("library", []byte(l.encode()))
	p.Check("flags", fmt.Append(nil, functionFlags))
	p.Check("guard", []byte(guardName))
}
