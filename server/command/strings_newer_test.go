package command

import (
	"bytes"
	"testing"
)

const wrongTypeReply = " => -WRONGTYPE Operation against a key holding the wrong kind of value"

// The digests are those of Redis 8.8.
func TestComparisonsOfValuesAndDigests(t *testing.T) {
	newFakeClient(t).script(`
		DIGEST k                                => $-1
		SET k v IFDEQ f7042be43fb80714          => $-1
		SET k "" IFNE ""                        => +OK
		DIGEST k                                => $16 2d06800538d394c2
		SET k v IFDNE 2d06800538d394c2          => $-1
		SET k v IFDEQ 2D06800538D394C2 PX 5     => +OK
		SET k w IFNE v GET                      => $1 v
		SET k w IFDEQ f7                        => -ERR must be exactly 16 hexadecimal characters
		SET k w IFEQ v IFNE w                   => -ERR syntax error
		DELEX k IFNE v                          => :0
		DELEX k IFDNE f7042be43fb80714          => :0
		DELEX k IFDNE f7                        => -ERR must be exactly 16 hexadecimal characters
		DELIFEQ k w                             => :0
		+ 2
		DELEX k IFDEQ f7042be43fb80714          => :1
		DELIFEQ k ""                            => :0
		SET k v IFDNE any                       => +OK
		DELIFEQ k v                             => :1
		RPUSH k a                               => :1
		SET k v IFNE v` + wrongTypeReply + `
		DELIFEQ k v` + wrongTypeReply + `
		DIGEST k` + wrongTypeReply)
}

// Nodes send operations by name, so each call keeps the operation that it has in the releases.
func TestOnlyNewerOptionsTakeTheirVariant(t *testing.T) {
	table := NewTable()
	for call, want := range map[string]string{
		"set k v": "set", "set k ifne": "set", "set k v ifeq ifne": "set", "set k v ex 5 IFNE w": "set-if", "delex k ifeq ifne": "delex", "delex k ifdne x": "delex-if",
		"zscan k 0 match noscores": "zscan", "zscan k 0 count 1 noscores": "zscan-names", "restore-asking k 0 v": "restore",
		"JSON.GET k format": "json.get", "JSON.GET k FORMAT EXPAND": "json.get-format", "JSON.ARRPOP k FORMAT EXPAND $": "json.arrpop-format",
	} {
		if cmd, _ := table.Resolve(nil, bytes.Fields([]byte(call))); cmd.Op.Name != want {
			t.Errorf("%s: %s, want %s", call, cmd.Op.Name, want)
		}
	}
}
