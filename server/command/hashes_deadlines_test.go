package command

import (
	"fmt"
	"strings"
	"testing"
)

func TestFieldsExpire(t *testing.T) {
	newFakeClient(t).script(`
		HSET h a 1 b 2 c 3                      => :3
		HPEXPIRE h 500 FIELDS 3 a b x           => *3 :1 :1 :-2
		HPEXPIRE h 900 GT FIELDS 2 b c          => *2 :1 :0
		HPEXPIRE h 900 FIELDS 1 a NX            => *1 :0
		HINCRBY h a 1                           => :2
		HINCRBYFLOAT h b 0.5                    => $3 2.5
		HPTTL h FIELDS 4 a b c x                => *4 :500 :900 :-1 :-2
		HTTL h FIELDS 1 a                       => *1 :1
		OBJECT ENCODING h                       => $10 listpackex
		COPY h other                            => :1
		@ 500
		HLEN h                                  => :2
		HGETALL other                           => *4 $1 c $1 3 $1 b $3 2.5
		HINCRBY other a 5                       => :5
		HSET other b 1                          => :0
		HPTTL other FIELDS 2 a b                => *2 :-1 :-1
		HDEL h a c                              => :1
		TTL h                                   => :-1
		RENAME h g                              => +OK
		PTTL g                                  => :-1
		PEXPIRE g 9000                          => :1
		@ 399
		PTTL g                                  => :8601
		@ 1
		EXISTS g                                => :0
		HSETEX g FNX PX 100 FIELDS 2 a 1 b 2    => :1
		PTTL g                                  => :-1
		HSETEX g FXX FIELDS 2 a 1 c 2           => :0
		HSETEX g KEEPTTL FIELDS 2 a 5 c 6       => :1
		HGETEX g PERSIST FIELDS 2 b x           => *2 $1 2 $-1
		HPERSIST g FIELDS 3 c x a               => *3 :-1 :-2 :1
		HGETEX g PXAT 0 FIELDS 1 b              => *1 $1 2
		HEXPIRE g 0 FIELDS 3 a b c              => *3 :2 :-2 :2
		TYPE g                                  => +none`)
}

func TestBadDeadlinesOfFieldsStoreNothing(t *testing.T) {
	newFakeClient(t).script(`
		HSET h a 1                                   => :1
		+ 1
		HEXPIRE h -1 FIELDS 1 a                      => -ERR invalid expire time, must be >= 0
		HEXPIRE h 9223372036854775807 FIELDS 1 a     => -ERR invalid expire time in 'hexpire' command
		HPEXPIREAT h 70368744177664 FIELDS 1 a       => -ERR invalid expire time in 'hpexpireat' command
		HEXPIRE h 1 NX XX FIELDS 1 a                 => -ERR Multiple condition flags specified
		HEXPIRE h 1 NX NX NX                         => -ERR missing FIELDS argument
		HEXPIRE h 1 FIELDS 0 a                       => -ERR Parameter ` + "`numFields`" + ` should be greater than 0
		HSETEX h FIELDS 4611686018427387904 a b      => -ERR invalid number of fields
		HSETEX h FIELDS 2 a b c                      => -ERR wrong number of arguments
		HSETEX h PERSIST FIELDS 1 a b                => -ERR unknown argument: PERSIST
		HGETEX h FIELDS 1 a EX                       => -ERR missing expire time
		HGETEX h EX 1 PERSIST FIELDS 1 a             => -ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified
		+ 0
		HPEXPIREAT h 70368744177663 FIELDS 1 a       => *1 :1
		HEXPIRETIME h FIELDS 1 a                     => *1 :70368744178`)
}

func TestDumpsKeepTheDeadlinesOfFields(t *testing.T) {
	for command, trailer := range map[string]string{"DUMP": "\x0c\x00", "DUMP-VALKEY": "\x50\x00"} {
		c := newFakeClient(t)
		c.script("HSET h a 1 b 2 c 3 => :3\nHPEXPIRE h 100 FIELDS 1 a => *1 :1\nHPEXPIRE h 900 FIELDS 1 b => *1 :1")
		_, payload, _ := strings.Cut(strings.TrimSuffix(c.do(command, "h"), "\r\n"), "\n")
		c.script("@ 100")
		if reply := c.do("RESTORE", "g", "0", payload); reply != "+OK\r\n" || !strings.HasSuffix(payload[:len(payload)-8], trailer) {
			t.Errorf("%s gives %q: %s", command, payload, reply)
		}
		c.script("HPTTL g FIELDS 3 a b c => *3 :-2 :800 :-1")
	}
}

func TestWritesRemoveExpiredFields(t *testing.T) {
	c, fields := newFakeClient(t), ""
	for i := range 40 {
		fields += fmt.Sprint(" f", i, " v")
	}
	c.script("HSET h kept 1 => :1\nHSETEX h PX 5 FIELDS 40" + fields + " => :1\n@ 5")
	for _, left := range []int{25, 9, 1} {
		c.script("HSET h kept 2 => :0\nHLEN h => :1")
		for _, o := range c.node.objects {
			if got := o.Collection.Summary.Len(); got != left {
				t.Errorf("%d fields are stored, want %d", got, left)
			}
		}
	}
}
