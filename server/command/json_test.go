package command

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/cluster/types/document"
	"kvstore/tests/pinned"
)

func TestJSONReads(t *testing.T) {
	const same = `
		JSON.SET k $ {"s":"ä\n","a":[1,1.0,{"a":true}]} => +OK
		JSON.GET k ..a                 => $18 [1,1.0,{"a":true}]
		JSON.GET k a[0] a[1] a[0]      => $21 {"a[0]":1,"a[1]":1.0}
		JSON.GET k a[0] $.x            => $21 {"a[0]":[1],"$.x":[]}
		JSON.GET k INDENT > NEWLINE / SPACE _ $.a[2] => $21 [/>{/>>"a":_true/>}/]
		JSON.GET k x                   => -ERR Path 'x' does not exist
		JSON.STRLEN k s                => :3
		JSON.ARRLEN k s                => -ERR wrong type of path value - expected array but found string
		JSON.OBJLEN k $                => *1 :2
		JSON.OBJKEYS k                 => *2 $1 s $1 a
		JSON.ARRINDEX k a 1.0          => :1
		JSON.ARRINDEX k a 1.0 0 1      => :-1
		JSON.DEBUG MEMORY k a          => :18
		TYPE k                         => +ReJSON-RL
		SET string 1                   => +OK
		JSON.SET string $ 1            => -WRONGTYPE Operation against a key holding the wrong kind of value
		GET k                          => -WRONGTYPE Operation against a key holding the wrong kind of value
		SCAN 0 TYPE ReJSON-RL          => *2 $1 0 *1 $1 k
		`
	both(t, same+`JSON.TYPE k $.a[:2]  => *2 $7 integer $6 number
		JSON.TYPE none                 => $-1
		JSON.ARRLEN k $..a             => *2 :3 $-1
		JSON.MGET k string none a[0]   => *3 $1 1 $-1 $-1
		JSON.RESP k a                  => *4 +[ :1 $1 1 *3 +{ $1 a +true
		JSON.NUMINCRBY k $.a.* 2       => $12 [3,3.0,null]
		JSON.NUMINCRBY k $.x 2         => $2 []
		JSON.NUMMULTBY k a[0] 0.5      => $3 1.5`,
		same+`JSON.TYPE k $.a[:2]      => *1 *2 $7 integer $6 number
		JSON.TYPE none                 => *1 _
		JSON.NUMINCRBY k $.a.* 2       => *3 :3 ,3 _
		JSON.NUMMULTBY k a[0] 0.5      => *1 ,1.5`)
}

func TestJSONWrites(t *testing.T) {
	newFakeClient(t).script(`
		JSON.SET k . 1 XX              => $-1
		JSON.MERGE k . {"x":null}      => +OK
		EXPIRE k 9                     => :1
		JSON.SET k $ {"a":[{"a":[]}]}  => +OK
		JSON.SET k a 1 NX              => $-1
		JSON.SET k x.y 1               => $-1
		JSON.MSET k b {} k b.s "x" k t true => +OK
		JSON.ARRAPPEND k $..a 1 2      => *2 :3 :2
		JSON.ARRINSERT k ..a -1 9      => :3
		JSON.STRAPPEND k $.b['s','s'] "y" => *2 :2 :2
		JSON.TOGGLE k t                => $5 false
		JSON.GET k                     => $52 {"a":[{"a":[1,9,2]},1,9,2],"b":{"s":"xy"},"t":false}
		JSON.ARRPOP k $..a 99          => *2 $1 2 $1 2
		JSON.ARRTRIM k $..a 1 1        => *2 :1 :1
		JSON.MERGE k $ {"b":{"s":null,"n":5},"c":[null]} => +OK
		JSON.DEL k t                   => :1
		JSON.CLEAR k $..['c','n']      => :2
		JSON.GET k                     => $28 {"a":[1],"b":{"n":0},"c":[]}
		JSON.DEL k $..['a','b','n']    => :2
		RENAME k to                    => +OK
		JSON.GET to                    => $8 {"c":[]}
		TTL to                         => :9
		@ 9001
		JSON.SET to $ 1 NX             => +OK
		TTL to                         => :-1
		JSON.FORGET to                 => :1
		EXISTS to                      => :0`)
}

func TestJSONLeavesWhatRedisLeaves(t *testing.T) {
	for _, c := range [][3]string{ // the document, a write, and the document afterwards
		{`{"a":1}`, `DEL k $.a`, ``},
		{`[7]`, `FORGET k [0]`, ``},
		{`{}`, `DEL k $.a`, `{}`},
		{`[[7]]`, `DEL k $[0][0]`, `[[]]`},
		{`[7]`, `ARRPOP k`, `[]`},
		{``, `MERGE k $ {"a":null,"b":1}`, `{"a":null,"b":1}`},
		{`{"b":2}`, `MERGE k $.a {"x":null}`, `{"b":2,"a":{"x":null}}`},
		{`{"b":2}`, `MERGE k $ {"a":{"x":null}} FORMAT JSON`, `{"b":2,"a":{}}`},
		{`{"a":1,"b":2}`, `MERGE k $.a null`, `{"a":null,"b":2}`},
		{`[{},{"a":5,"b":5}]`, `DEL k $[?(@.a>=@.b)]`, `[{}]`},
		{`[1,2,3]`, `ARRTRIM k $ 0 -9`, `[1]`},
		{`[0.0,1.5]`, `CLEAR k $.*`, `[0.0,0]`},
		{`[3,-1,4.0]`, `NUMPOWBY k $.* 3`, `[27,-1,64.0]`},
		{`[4]`, `NUMPOWBY k $.* -0.5`, `[0.5]`},
		{`[0,0,0]`, `MSET k [0] 1 k [1] 22 k [2] 333 k [0] 4`, `[4,22,333]`},
	} {
		client, want := newFakeClient(t), "$-1\r\n"
		if c[0] != "" {
			client.do("JSON.SET", "k", "$", c[0])
		}
		if c[2] != "" {
			want = fmt.Sprintf("$%d\r\n%s\r\n", len(c[2]), c[2])
		}
		if reply, got := client.do(strings.Fields("JSON."+c[1])...), client.do("JSON.GET", "k"); got != want {
			t.Errorf("%s on %s replies %q, and leaves %q", c[1], c[0], reply, got)
		}
	}
}

func TestJSONFormats(t *testing.T) {
	const set = `JSON.SET k $ {"format":[1,0.5,true,null,"s",{"a":[]}]} FORMAT JSON => +OK
		JSON.GET k format => $30 [1,0.5,true,null,"s",{"a":[]}]
		`
	both(t, set+`JSON.GET k FORMAT EXPAND $           => -ERR FORMAT argument is not supported on RESP2
		JSON.GET k format[0] FORMAT EXPAND           => $1 1
		JSON.ARRPOP k FORMAT STRINGS $.format        => -ERR FORMAT argument is not supported on RESP2`,
		set+`JSON.GET k FORMAT EXPAND $.format.* $.x => *2 *6 :1 ,0.5 #t _ $1 s %1 $1 a *0 *0
		JSON.GET k FORMAT EXPAND1 $.format[2:]       => *1 *4 #t _ $3 "s" $8 {"a":[]}
		JSON.GET k FORMAT STRING $.format[0]         => $3 [1]
		JSON.GET none FORMAT EXPAND                  => _
		JSON.GET k FORMAT NEW                        => -ERR wrong reply format
		JSON.GET k FORMAT STRINGS                    => -ERR wrong reply format
		JSON.ARRPOP k FORMAT EXPAND format           => -ERR a dotted path takes only FORMAT STRINGS
		JSON.ARRPOP k FORMAT EXPAND $.format         => *1 %1 $1 a *0
		JSON.ARRPOP k FORMAT STRINGS $.format 0      => *1 $1 1`)

}

func TestRefusedJSONChangesNothing(t *testing.T) {
	deep := strings.Repeat("[", document.MaxDepth) + strings.Repeat("]", document.MaxDepth)
	newFakeClient(t).script(`
		JSON.SET k $ [1,18446744073709551615,[1],[]] => +OK
		+ 1
		JSON.SET k $ [1]x              => -ERR invalid JSON at byte 3: text after the value
		JSON.SET k $[1 1               => -ERR invalid JSON path at byte 3: expected ]
		JSON.SET k $ 1 NX XX           => -ERR syntax error
		JSON.SET k [9] 1               => -ERR array index out of range
		JSON.NUMINCRBY k $.* 1         => -ERR the number is out of range: numeric overflow
		JSON.NUMMULTBY k $.* 1e300     => -ERR the number is out of range: numeric overflow
		JSON.NUMPOWBY k $.* 9999999999 => -ERR the number is out of range: numeric overflow
		JSON.NUMPOWBY k $[0] -1        => -ERR the number is out of range: numeric overflow
		JSON.MERGE k $ 1 NX            => -ERR syntax error
		JSON.SET k $ 1 FORMAT BSON     => -ERR wrong format; kvstore takes JSON and STRING
		JSON.ARRINSERT k $.* 1 0       => -ERR index out of bounds
		JSON.MSET k $ 1 new a 1        => -ERR new objects must be created at the root
		JSON.MSET k $ 1 new            => -ERR wrong number of arguments for 'json.mset' command
		JSON.DEL k $ $                 => -ERR wrong number of arguments for 'json.del' command
		JSON.CLEAR none                => -ERR could not perform this operation on a key that doesn't exist
		JSON.ARRAPPEND k $ 1 ` + deep + ` => -ERR a JSON document may have 128 levels: recursion limit exceeded
		JSON.SET k $.* "` + strings.Repeat("x", document.MaxSize/4) + `" => -ERR a JSON document may have 16 MiB
		+ 0`)
}

func TestPinned030Documents(t *testing.T) {
	p, c := pinned.Open(t), newFakeClient(t)
	c.do("JSON.SET", "k", "$", `{"b": [1, 1.0, 1e20], "a": "\u00e4\n"}`)
	o := c.node.objects[fakeKey{key: "k"}]
	p.Check("record", o.Append(nil))
	p.Check("dump", []byte(c.do("DUMP", "k")))
}
