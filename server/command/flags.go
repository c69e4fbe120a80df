package command

// Flags are properties of a command that the server and clients check before it runs.
type Flags uint32

// The flags have the order and names of COMMAND INFO.
const (
	Write           Flags = 1 << iota // may change keys
	ReadOnly                          // reads keys and does not change them
	DenyOOM                           // rejected if the node has no space for data
	Module                            // never set, because no module is loaded
	Admin                             // an administrative command
	PubSub                            // belongs to publish/subscribe
	NoScript                          // not allowed in scripts
	Blocking                          // may block the client
	Loading                           // allowed while the node starts
	Stale                             // allowed while the node is not in a ring
	SkipMonitor                       // not shown by MONITOR
	SkipSlowlog                       // not recorded in the slow log
	Asking                            // allowed for a slot that is being imported
	Fast                              // runs in constant or logarithmic time
	NoAuth                            // allowed before AUTH
	NoMandatoryKeys                   // the keys are optional
	NoAsyncLoading                    // not allowed while a data set is loaded asynchronously
	NoMulti                           // not allowed in a transaction
	MovableKeys                       // the positions of the keys vary
	AllowBusy                         // allowed while a script runs too long
)

var flagNames = [...]string{"write", "readonly", "denyoom", "module", "admin", "pubsub", "noscript", "blocking",
	"loading", "stale", "skip_monitor", "skip_slowlog", "asking", "fast", "no_auth", "no_mandatory_keys",
	"no_async_loading", "no_multi", "movablekeys", "allow_busy"}

// Traits are properties of a command that only the server asks about. Clients never see them.
type Traits uint32

// The traits.
const (
	Unqueued        Traits = 1 << iota // runs at once after MULTI
	Executes                           // EXEC
	Watches                            // WATCH
	Selects                            // SELECT
	Unpauses                           // runs while all clients are paused
	ChecksHealth                       // load balancers send it all the time, so it is no part of the latency of clients
	WhileSubscribed                    // runs while a client of RESP2 has subscriptions, and changes none
	Pushes                             // producers fill a queue with it
	ReadsClock                         // has no key, and no effect on a script's transaction
	KeyPatterns                        // its options BY and GET name keys by patterns
	ChannelNames                       // its arguments are channels to which it subscribes
	ChannelPatterns                    // its arguments are patterns to which it subscribes
	WritesInRedis                      // it only reads here, but CLIENT PAUSE WRITE holds it as Redis does
	Flushes                            // FLUSHDB and FLUSHALL
	AllDatabases                       // it needs the right to all databases
	ListsKeys                          // it tells of the keys of the selected database, although none of its categories says so
	Inert                              // it does the same before and after the commands under way, and changes nothing that they need
	Aloof                              // it tells of no key and changes only its session, so it may run once earlier commands have their order
	Fences                             // it sets Ctx.Fence
)

// Has reports whether the command has one of the traits.
func (c *Command) Has(t Traits) bool { return c.Traits&t != 0 }

func (c *Command) with(t Traits) *Command { c.Traits |= t; return c }

// Categories are ACL categories.
type Categories uint32

// The categories, in Redis's order.
const (
	CatKeyspace Categories = 1 << iota
	CatRead
	CatWrite
	CatSet
	CatSortedSet
	CatList
	CatHash
	CatString
	CatBitmap
	CatHyperLogLog
	CatGeo
	CatStream
	CatPubSub
	CatAdmin
	CatFast
	CatSlow
	CatBlocking
	CatDangerous
	CatConnection
	CatTransaction
	CatScripting
	CatJSON
	CatBloom
)

var categoryNames = [...]string{"keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap",
	"hyperloglog", "geo", "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection",
	"transaction", "scripting", "json", "bloom"}

// implied returns the categories that follow from the flags.
func (f Flags) implied() Categories {
	var c Categories
	if f&Write != 0 {
		c |= CatWrite
	}
	if f&ReadOnly != 0 {
		c |= CatRead
	}
	if f&Admin != 0 {
		c |= CatAdmin | CatDangerous
	}
	if f&PubSub != 0 {
		c |= CatPubSub
	}
	if f&Blocking != 0 {
		c |= CatBlocking
	}
	if f&Fast != 0 {
		return c | CatFast
	}
	return c | CatSlow
}

// bitNames returns the names of the set bits, lowest first.
func bitNames(bits uint32, names []string) []string {
	var out []string
	for i, name := range names {
		if bits&(1<<i) != 0 {
			out = append(out, name)
		}
	}
	return out
}
