package migrate

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/resp/client"
)

func TestSelectionIsParsed(t *testing.T) {
	for text, want := range map[string]string{"3": "3:3", "0:15": "0:15", "": "", "-1": "", "1:": "", ":1": "", "1:2:3": "", "a": "", "4294967296": ""} {
		var s Selection
		if err := s.Set(text); s.String() != want || (err == nil) != (want != "") || want != "" && s.Set(text) == nil {
			t.Errorf("%q is %q, %v", text, s, err)
		}
	}
}

func TestALogTouchesOnlyTheSelectedDatabase(t *testing.T) {
	for log, want := range map[string]string{
		"SET a 1; SELECT 1; MSETEX 2 a 1 b 2; SELECT 5; SET c 1":   "[set a 1][set b 2]",
		"FLUSHDB; FLUSHALL ASYNC; SELECT 1; FLUSHDB":               "[flushdb ASYNC][flushdb]",
		"SELECT 1; MOVE a 2; COPY b c DB 2; COPY b d DB 1 REPLACE": "[del a][COPY b d REPLACE]",
		"MOVE a 1; COPY b c DB 1; MOVE d 5":                        "refused[a]refused[c]",
		"SWAPDB 0 5; SWAPDB 1 1; SWAPDB 5 1":                       "refused[]",
		"SCRIPT FLUSH; EVAL return 0":                              "refused[]",
	} {
		takes := abilities{limits: usual, selection: Selection{true, 1, 5}, has: func(string) bool { return true }}
		l, got := newLog(client.Reader{From: strings.NewReader(encode(log))}, 0, takes), ""
		for unit, err := l.next(); err == nil; unit, err = l.next() {
			for _, c := range unit {
				var names []string
				for _, k := range append(c.keys, key{db: c.db}) {
					if names = append(names, k.name); k.db != 5 {
						t.Errorf("%s: %s has the database %d", log, c.name, k.db)
					}
				}
				if c.refused != nil {
					got += fmt.Sprint("refused", names[:len(c.keys)])
				} else {
					got += fmt.Sprintf("%s", c.args)
				}
			}
		}
		if got != want {
			t.Errorf("%s gives %s, want %s", log, got, want)
		}
	}
}

func TestUsersFollowTheirDatabase(t *testing.T) {
	got := Selection{true, 1, 5}.renumber(users{"a": {"on", "db=0,1", "(db=11", "+get)", "(+set", "db=1)", "~db=1"}})
	if want := "on db=5 (resetdbs +get) (+set db=5) ~db=1"; strings.Join(got["a"], " ") != want {
		t.Errorf("the rules are %q, want %q", got["a"], want)
	}
}

func TestUsersOfOneDatabaseGetNoOther(t *testing.T) {
	const rules = "on ~* &* +@all (db=5 ~a -@all +get) (~b resetchannels +@all) (resetdbs ~c +@all)"
	const want = "on ~* &* db=5 +@all (db=5 ~a -@all +get) (~b resetchannels db=5 +@all) (resetdbs ~c +@all)"
	if got := strings.Join(Selection{true, 1, 5}.confine(strings.Fields(rules)), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
