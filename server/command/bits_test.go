package command

import (
	"strings"
	"testing"

	"kvstore/tests/need"
)

func TestBitsAtTheirLimits(t *testing.T) {
	need.Long(t)
	const outOfRange = " => -" + textBitOffset
	newFakeClient(t).script(`
		SETBIT k 4294967296 1` + outOfRange + `
		GETBIT k 4294967296` + outOfRange + `
		BITFIELD k GET i64 #288230376151711744` + outOfRange + `
		BITFIELD k SET u8 0 1 GET u64 0 => -ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.
		GETBIT k 4294967295             => :0
		BITFIELD k GET i64 4294967295   => *1 :0
		+ 0
		SETBIT k 4294967295 1           => :0
		STRLEN k                        => :536870912
		BITPOS k 1                      => :4294967295
		BITPOS k 0 -1 -1 BIT            => :-1
		APPEND k a                      => -ERR string exceeds maximum allowed size (proto-max-bulk-len)
		BITFIELD k SET u2 4294967295 1` + outOfRange + `
		BITFIELD k SET u16 8184 65535   => *1 :0
		BITPOS k 0 1023                 => :8200
		BITCOUNT k -9223372036854775808 9223372036854775807 => :17
		RENAME k big                    => +OK
		BITOP OR k big none             => :536870912
		GETRANGE k -1 -1                => $1 ` + "\x01" + `
		INCR k                          => -ERR value is not an integer or out of range
		BITOP NOT k big                 => -` + textBitOpTooLarge + `
		BITCOUNT k                      => :17`)
}

func TestBitsWriteOnlyChanges(t *testing.T) {
	newFakeClient(t).script(`
		SET k a PX 500                             => +OK
		SETBIT k 1 1                               => :1
		BITFIELD k SET u8 0 97 INCRBY u8 0 0       => *2 :97 :97
		BITFIELD k OVERFLOW FAIL INCRBY u8 0 200   => *1 $-1
		+ 1
		SETBIT k 8 0                               => :0
		BITFIELD k INCRBY u8 0 1                   => *1 :98
		+ 2
		PTTL k                                     => :500
		BITOP NOT k k                              => :2
		PTTL k                                     => :-1
		COMMAND GETKEYSANDFLAGS BITFIELD k GET u8 0   => *1 *2 $1 k *2 +RO +access
		COMMAND GETKEYSANDFLAGS BITFIELD k SET u8 0 1 => *1 *2 $1 k *3 +RW +access +update
		BITFIELD k` + strings.Repeat(" GET u1 0", maxOptions) + " => *1024" + strings.Repeat(" :1", maxOptions))
}
