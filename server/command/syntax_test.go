package command

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestCheckSyntax(t *testing.T) {
	syntax := NewChecker(NewTable())
	for i, calls := range []string{ // no good call may vouch for a bad one
		`SET k v PXAT 5; XADD s MAXLEN = 9 1-0 a b; XSETID s 5 ENTRIESADDED 1; XGROUP CREATE s g 0; XGROUP SETID s g 0 ENTRIESREAD 1;
			XCLAIM s g c 0 1-0 FORCE; LSET l 3 v; RENAME a b; COPY a b DB 3; BITOP AND a b; ZUNIONSTORE a 1 b AGGREGATE MAX; FLUSHALL;
			GEOSEARCHSTORE a b FROMMEMBER m BYRADIUS 1 km; GEORADIUSBYMEMBER a m 1 km STORE b; SORT a BY w* STORE b; BLPOP l 0; EVAL x 0;
			LMOVE a b LEFT RIGHT; LINSERT l BEFORE a b; PFMERGE a b; LCS a b LEN; SET k v NX; XREADGROUP GROUP g c STREAMS s >; HPEXPIREAT h 5 FIELDS 1 a;
			JSON.SET d $.a 1 NX; JSON.CLEAR d $.a; JSON.ARRPOP d $.a; JSON.STRAPPEND d $.a "b"; JSON.ARRLEN d $.a; BF.INFO f SIZE; BF.INSERT f NOCREATE ITEMS a`,
		`NEW k; GET k NEW; SET k v NEW; XADD s NEW MAXLEN 9 * a b; XTRIM s MAXLEN 1 NEW; BITOP NEW a b; ZADD z NEW 1 a; XGROUP NEW s;
			ZUNIONSTORE a 1 b AGGREGATE NEW; ZRANGE z 0 1 NEW; XREADGROUP GROUP g c NEW 5 STREAMS s >; SORT a NEW; EXPIRE k 5 NEW`,
	} {
		for call := range strings.SplitSeq(calls, ";") {
			if err := syntax.Check(bytes.Fields([]byte(call))); (err == nil) != (i == 0) {
				t.Errorf("%s: %v", call, err)
			}
		}
	}
}

// A command that reaches for a part of the node would panic.
func TestCheckSyntaxNeedsNoNode(t *testing.T) {
	syntax, r := NewChecker(NewTable()), rand.New(rand.NewPCG(1, 2))
	var draw func(call []string, args []Arg) []string
	draw = func(call []string, args []Arg) []string {
		for _, a := range args {
			if a.Flags&Optional != 0 && r.IntN(2) == 0 {
				continue
			}
			switch call = append(call, a.Token); a.Type {
			case ArgPureToken:
			case ArgOneOf:
				call = draw(call, a.Args[r.IntN(len(a.Args)):][:1])
			case ArgBlock:
				call = draw(call, a.Args)
			default:
				call = append(call, []string{"1", "1", "2", "0"}[r.IntN(4)])
			}
		}
		return call
	}
	for _, cmd := range syntax.env.Table.all {
		for range 50 {
			call := strings.Join(draw(strings.Split(cmd.FullName(), "|"), cmd.Args), " ")
			if err := syntax.Check(bytes.Fields([]byte(call))); err != nil && !strings.HasPrefix(err.Error(), "ERR") {
				t.Errorf("%s: %v", call, err)
			}
		}
	}
}
