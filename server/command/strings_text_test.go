package command

import (
	"strings"
	"testing"
)

func TestChunkedStringsAreStrings(t *testing.T) {
	const one = "BITFIELD k SET u8 0 49 => *1 :0\n" // the string "1"
	for _, script := range []string{
		"TYPE k => +string\nOBJECT ENCODING k => $3 raw\nMGET k k => *2 $1 1 $1 1\nLPUSH k x => -WRONGTYPE Operation against a key holding the wrong kind of value",
		"PEXPIRE k 50 => :1\nINCR k => :2\nINCR k => :3\nPTTL k => :50",
		"INCRBYFLOAT k 0.5 => $3 1.5",
		"PEXPIRE k 50 => :1\nAPPEND k 2 => :2\nCOPY k c => :1\nPTTL c => :50\nGET c => $2 12\n@ 50\nAPPEND k a => :1\nGET k => $1 a\nTTL k => :-1",
		"SET k 2 IFEQ 1 GET => $1 1\nSETBIT k 7 1 => :0\nGETDEL k => $1 3\nEXISTS k => :0",
		"GETEX k PX 7 => $1 1\nPERSIST k => :1\nGETSET k x => $1 1",
		"SET other 21 => +OK\nLCS k other => $1 1\nDELIFEQ k 1 => :1",
		"SADD s k => :1\nSORT s BY nosort GET * => *1 $1 1",
	} {
		newFamily(t, 1).script(one + script)
	}
	c := newFakeClient(t)
	c.script(one + "SET plain 1 => +OK")
	if c.do("DUMP", "k") != c.do("DUMP", "plain") || !strings.HasSuffix(oneLine(c.do("VCLOCK", "GET", "k")), "*1 $1 1") {
		t.Errorf("DUMP: %q; VCLOCK GET: %q", c.do("DUMP", "k"), c.do("VCLOCK", "GET", "k"))
	}
}

func TestChunksOnBothSides(t *testing.T) {
	const set0, set1 = "SETBIT k 0 1 => :0", "SETBIT k 9 1 => :0"
	onBothSides(t, "", set0, set1, "BITFIELD k GET u16 0 => *1 :32832")
	// Both sides convert one plain string, whose later copy must not hide the earlier change.
	onBothSides(t, "SETRANGE k 3000 a => :3001", set0, "SETBIT k 9000 1 => :0", "BITCOUNT k => :5\nSTRLEN k => :3001")
	onBothSides(t, set0, "SETBIT k 0 0 => :1", set1, "BITCOUNT k => :2")
	onBothSides(t, set0, "BITFIELD k SET u8 8 5 => *1 :0", "BITFIELD k SET u8 8 2 => *1 :0", "BITFIELD k GET u8 8 => *1 :2")
	onBothSides(t, set0, "BITFIELD k SET u8 8 5 => *1 :0", "SETRANGE k 5000 x => :5001", "BITCOUNT k => :7")
	onBothSides(t, set0, set1, "SET k plain => +OK", "GET k => $5 plain\nSETBIT k 7 1 => :0\nGET k => $5 qlain")
	onBothSides(t, set0, "DEL k => :1", "SETBIT k 9000 1 => :0", "BITPOS k 1 => :9000")
	onBothSides(t, set0, "SETBIT k 9000 1 => :0", "DEL k => :1", "EXISTS k => :0")
}
