package command

import "strings"

// redisGroup is a group of Redis commands.
type redisGroup struct {
	group string
	names []string // in the notation of COMMAND LIST
}

// redisCommands returns the commands and subcommands of Redis 8.10, except those of Sentinel and of loadable modules.
func redisCommands() []redisGroup {
	return []redisGroup{
		{"string", strings.Fields(`
			append decr decrby delex digest get getdel getex getrange getset incr incrby incrbyfloat increx lcs
			mget mset msetex msetnx psetex set setex setnx setrange strlen substr`)},
		{"generic", strings.Fields(`
			copy del dump exists expire expireat expiretime keys migrate move object object|encoding object|freq
			object|help object|idletime object|refcount persist pexpire pexpireat pexpiretime pttl randomkey
			rename renamenx restore scan sort sort_ro touch ttl type unlink wait waitaof`)},
		{"connection", strings.Fields(`
			auth client client|caching client|getname client|getredir client|help client|id client|info
			client|kill client|list client|no-evict client|no-touch client|pause client|reply client|setinfo
			client|setname client|tracking client|trackinginfo client|unblock client|unpause echo hello ping
			quit reset select`)},
		{"server", strings.Fields(`
			acl acl|cat acl|deluser acl|dryrun acl|genpass acl|getuser acl|help acl|list acl|load acl|log
			acl|save acl|setuser acl|users acl|whoami backup backup|abort backup|cleanup backup|help
			backup|list backup|seal backup|start backup|status bgrewriteaof bgsave command command|count command|docs
			command|getkeys command|getkeysandflags command|help command|info command|list config config|get
			config|help config|resetstat config|rewrite config|set dbsize debug failover flushall flushdb
			hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop info lastsave latency
			latency|doctor latency|graph latency|help latency|histogram latency|history latency|latest
			latency|reset lolwut memory memory|doctor memory|help memory|malloc-stats memory|purge memory|stats
			memory|usage module module|help module|list module|load module|loadex module|unload monitor psync
			replconf replicaof restore-asking role save shutdown slaveof slowlog slowlog|get slowlog|help
			slowlog|len slowlog|reset swapdb sync time trimslots`)},
		{"cluster", strings.Fields(`
			asking cluster cluster|addslots cluster|addslotsrange cluster|bumpepoch
			cluster|count-failure-reports cluster|countkeysinslot cluster|delslots cluster|delslotsrange
			cluster|failover cluster|flushslots cluster|forget cluster|getkeysinslot cluster|help cluster|info
			cluster|keyslot cluster|links cluster|meet cluster|migration cluster|myid cluster|myshardid
			cluster|nodes cluster|replicas cluster|replicate cluster|reset cluster|saveconfig
			cluster|set-config-epoch cluster|setslot cluster|shards cluster|slaves cluster|slot-stats
			cluster|slots cluster|syncslots readonly readwrite`)},
		{"transactions", strings.Fields(`
			discard exec multi unwatch watch`)},
		{"pubsub", strings.Fields(`
			psubscribe publish pubsub pubsub|channels pubsub|help pubsub|numpat pubsub|numsub
			pubsub|shardchannels pubsub|shardnumsub punsubscribe spublish ssubscribe subscribe sunsubscribe
			unsubscribe`)},
		{"hash", strings.Fields(`
			hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys
			hlen hmget hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx
			himport himport|discard himport|discardall himport|prepare himport|set hstrlen httl hvals`)},
		{"list", strings.Fields(`
			blmove blmovem blmpop blpop brpop brpoplpush lindex linsert llen lmove lmovem lmpop lpop lpos lpush
			lpushx lrange lrem lset ltrim rpop rpoplpush rpush rpushx`)},
		{"set", strings.Fields(`
			sadd scard sdiff sdiffcard sdiffstore sinter sintercard sinterstore sismember smembers smismember smove
			spop srandmember srem sscan sunion sunioncard sunionstore`)},
		{"sorted-set", strings.Fields(`
			bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore
			zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore
			zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore
			zrevrank zscan zscore zunion zunionstore`)},
		{"stream", strings.Fields(`
			xack xackdel xadd xautoclaim xcfgset xclaim xdel xdelex xgroup xgroup|create xgroup|createconsumer
			xgroup|delconsumer xgroup|destroy xgroup|help xgroup|setid xidmprecord xinfo xinfo|consumers
			xinfo|groups xinfo|help xinfo|stream xlen xnack xpending xrange xread xreadgroup xrevrange xsetid
			xtrim`)},
		{"bitmap", strings.Fields(`
			bitcount bitfield bitfield_ro bitop bitpos getbit setbit`)},
		{"hyperloglog", strings.Fields(`
			pfadd pfcount pfdebug pfmerge pfselftest`)},
		{"geo", strings.Fields(`
			geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro
			geosearch geosearchstore`)},
		{"scripting", strings.Fields(`
			eval eval_ro evalsha evalsha_ro fcall fcall_ro function function|delete function|dump function|flush
			function|help function|kill function|list function|load function|restore function|stats script
			script|debug script|exists script|flush script|help script|kill script|load`)},
		{"vector-set", strings.Fields(`
			vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim`)},
		{"array", strings.Fields(`
			arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset
			arnext arop arring arscan arseek arset`)},
	}
}

// SharedWithRedis returns the commands that Redis has too, each with the version of Redis that has added it.
func (t *Table) SharedWithRedis() map[string]string {
	since := map[string]string{}
	for _, g := range redisCommands() {
		for _, name := range g.names {
			if c := t.Lookup([]byte(name)); c != nil {
				since[name] = c.Since
			}
		}
	}
	return since
}
