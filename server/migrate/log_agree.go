package migrate

import (
	"strings"

	"kvstore/cluster/types/document"
	"kvstore/server/rdb"
)

// agreeing are the writes that leave the same value in kvstore as in every Redis and Valkey, in the form that
// translate gives them. The key of any other write is compared again by a move, and reported by an import. So a
// command belongs here only if the servers define its result fully, and agree on it. Examples of those that do not:
//
//	JSON.DEL         the modules of Redis and Valkey read paths differently
//	XCLAIM           Redis 6 keeps a deleted entry pending
//	ZREMRANGEBYLEX   the result is undefined if scores differ
//	INCRBYFLOAT      the precision depends on the machine
var agreeing = setOf(`
	del unlink rename renamenx copy move restore flushall flushdb swapdb function script
	expire pexpire expireat pexpireat persist
	set setnx setex psetex mset getset getdel getex append setrange incr decr incrby decrby setbit bitop bitfield
	hset hmset hsetnx hsetex hgetex hdel hincrby hexpire hpexpire hexpireat hpexpireat hpersist
	lpush rpush lpushx rpushx lpop rpop lset linsert lrem ltrim lmove rpoplpush
	sadd srem smove sinterstore sunionstore sdiffstore
	zadd zincrby zrem zpopmin zpopmax zremrangebyrank zremrangebyscore zdiffstore
	xadd xtrim xdel xack xgroup`)

func setOf(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

// agrees reports whether a command is known to have the same result on both sides.
func (c *command) agrees() bool { return c.loss == nil && (agreeing[c.name] || c.setsDocument()) }

// setsDocument reports whether a command replaces a whole document. Only FPHA could change its numbers.
func (c *command) setsDocument() bool {
	if c.name != "json.set" || len(c.args) < 4 || c.option(4, "fpha") > 0 {
		return false
	}
	path := string(c.args[2])
	return path == "$" || path == "."
}

// checkNumbers notes if kvstore rounds a number of a whole document.
func (c *command) checkNumbers() {
	if c.setsDocument() && document.Rounds(c.args[3]) {
		c.loss = rdb.ErrRounded
	}
}

// unproven returns why the result of a command may differ from that of the source, or nil.
func (c *command) unproven() error {
	if c.loss != nil || c.agrees() {
		return c.loss
	}
	return unprovenWrite(strings.ToUpper(c.name))
}

// unprovenWrite is the name of a command that is not known to agree.
type unprovenWrite string

func (name unprovenWrite) Error() string { return "keys written by " + string(name) }
