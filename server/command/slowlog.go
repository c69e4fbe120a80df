package command

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/resp"
	"kvstore/server/lua"
)

// SlowLog keeps the last commands that took longer than a threshold. The zero SlowLog has no
// threshold and records nothing. Any goroutine may use it.
type SlowLog struct {
	limit atomic.Int64 // nanoseconds; 0 disables the log

	mu      sync.Mutex
	next    int64         // guarded by mu; the ID of the next entry
	entries []slowCommand // guarded by mu; oldest first
	longest []slowCommand // guarded by mu; see keepIfLong
	size    *int          // guarded by mu; nil means maxSlowEntries
}

// slowCommand is an entry of the log.
type slowCommand struct {
	id         int64
	at         time.Time
	took, ran  time.Duration
	command    *Command
	key        string // the first one, the name of a script, or ""
	args       []string
	addr, name string // of the client
}

// The limits of the log are Redis's defaults.
const (
	maxSlowEntries  = 128 // until SetSize
	maxSlowArgs     = 32  // arguments per entry; the last one may give the number of omitted arguments
	maxSlowArgBytes = 128 // bytes per argument
)

// One command that runs long makes many others wait, and their entries would push it out of the log. So the log also
// keeps the maxLongest entries that ran longest within longestFor.
const (
	maxLongest = 10
	longestFor = time.Minute
)

// SetLimit changes the threshold; 0 disables the log.
func (l *SlowLog) SetLimit(d time.Duration) { l.limit.Store(int64(d)) }

// Limit returns the threshold, or 0 if the log is disabled.
func (l *SlowLog) Limit() time.Duration { return time.Duration(l.limit.Load()) }

// Slow reports whether a command that took this long belongs in the log.
func (l *SlowLog) Slow(took time.Duration) bool {
	limit := l.limit.Load()
	return limit > 0 && int64(took) >= limit
}

// Add adds an entry. more is the number of further arguments that args omits. ran is the part of took in which the
// command is known to have run, and not waited.
func (l *SlowLog) Add(c *Command, s *Session, args [][]byte, more int, took, ran time.Duration) {
	if c.Flags&SkipSlowlog != 0 {
		return
	}
	e := slowCommand{at: time.Now(), took: took, ran: min(ran, took), addr: s.Addr, name: s.Name, command: c}
	if c.RunsScript() {
		e.key = c.scriptName(args[1])
	} else if c.FirstKey > 0 && c.FirstKey < len(args) {
		e.key = cutArgument(args[c.FirstKey], len(args[c.FirstKey]))
	}
	args = Redact(c, args)
	if len(args)+more > maxSlowArgs {
		more += len(args) - min(len(args), maxSlowArgs-1)
		args = args[:min(len(args), maxSlowArgs-1)]
	}
	e.args = make([]string, 0, len(args)+min(more, 1))
	for _, a := range args {
		e.args = append(e.args, cutArgument(a, len(a)))
	}
	if more > 0 {
		e.args = append(e.args, fmt.Sprintf("... (%d more arguments)", more))
	}
	if c.script == byText {
		e.args = append(e.args, "... (script "+e.key+")")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e.id = l.next
	l.next++
	l.entries = append(l.entries, e)
	l.keepIfLong(e)
	l.trim()
}

// keepIfLong adds a new entry to longest if its own run was slow, and among the longest. The caller holds mu.
func (l *SlowLog) keepIfLong(e slowCommand) {
	if !l.Slow(e.ran) {
		return
	}
	l.longest = slices.DeleteFunc(l.longest, func(old slowCommand) bool { return e.at.Sub(old.at) > longestFor })
	l.longest = append(l.longest, e)
	if len(l.longest) > maxLongest {
		shortest := slices.MinFunc(l.longest, func(a, b slowCommand) int { return cmp.Compare(a.ran, b.ran) })
		l.longest = slices.DeleteFunc(l.longest, func(x slowCommand) bool { return x.id == shortest.id })
	}
}

// scriptName returns the SHA-1 of the script that the first argument of a call names, or the name of its function.
func (c *Command) scriptName(arg []byte) string {
	if c.script == byText {
		return lua.DigestOf(arg).String()
	}
	return cutArgument(arg, len(arg))
}

// SetSize changes how many entries the log keeps.
func (l *SlowLog) SetSize(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.size = &n
	l.trim()
}

// trim drops the oldest entries that exceed the size. The caller holds mu.
func (l *SlowLog) trim() {
	size := maxSlowEntries
	if l.size != nil {
		size = *l.size
	}
	excess := max(len(l.entries)-size, 0)
	clear(l.entries[:excess])
	l.entries = l.entries[excess:]
}

// SlowEntry is an entry of the log without the values of its command.
type SlowEntry struct {
	At           time.Time
	Took, Ran    time.Duration // see Add
	Command, Key string
	Addr, Name   string // of the client
}

// Last returns the last entries, oldest first: as many as a log of the default size has. Before them come the
// longest runs that these have pushed out.
func (l *SlowLog) Last() (list []SlowEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.entries) == 0 {
		return nil
	}
	last := l.entries[max(0, len(l.entries)-maxSlowEntries):]
	pushedOut := slices.DeleteFunc(slices.Clone(l.longest), func(e slowCommand) bool { return e.id >= last[0].id })
	for _, e := range append(pushedOut, last...) {
		list = append(list, SlowEntry{e.at, e.took, e.ran, e.command.title(), e.key, e.addr, cutArgument([]byte(e.name), len(e.name))})
	}
	return list
}

// cutArgument returns the beginning of an argument of the given size. b may be only a part of it.
func cutArgument(b []byte, size int) string {
	if size <= maxSlowArgBytes {
		return string(b)
	}
	b = b[:min(len(b), maxSlowArgBytes)]
	return string(b) + "... (" + strconv.Itoa(size-len(b)) + " more bytes)"
}

// slowlogCommand returns SLOWLOG.
func slowlogCommand() *Command {
	const flags = Admin | Loading | Stale
	return &Command{
		Name: "slowlog", Arity: -2, Since: "2.2.12", Complexity: "Depends on subcommand.",
		Summary: "A container for slow log commands.",
		Sub: []*Command{
			{
				Name: "get", Arity: -2, Flags: flags, Since: "2.2.12", Complexity: "O(N) where N is the number of entries returned",
				Tips:    []string{"request_policy:all_nodes", "nondeterministic_output"},
				History: []Change{{"4.0.0", "Added the address and name of the client."}},
				Summary: "Returns the last commands that took longer than `server.slow_command`, including the time spent waiting for other nodes. For commands that waited, the log may have only the name and the first key, unless that setting is below 1ms. If commands of a pipeline or a transaction waited together, the one that ran longest has the entry. A script has its SHA-1.",
				Args:    []Arg{integerArg("count").optional()},
				Local:   runSlowlogGet,
			},
			{
				Name: "len", Arity: 2, Flags: flags, Since: "2.2.12", Complexity: "O(1)",
				Tips:    []string{"request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"},
				Summary: "Returns the number of entries, at most `server.slow_log`.",
				Local: func(c *Ctx) {
					l := c.Env.Slow
					l.mu.Lock()
					defer l.mu.Unlock()
					c.Int(int64(len(l.entries)))
				},
			},
			{
				Name: "reset", Arity: 2, Flags: flags, Since: "2.2.12", Complexity: "O(N) where N is the number of entries",
				Tips:    []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
				Summary: "Removes all entries.",
				Local: func(c *Ctx) {
					l := c.Env.Slow
					l.mu.Lock()
					defer l.mu.Unlock()
					l.entries, l.longest = nil, nil
					c.OK()
				},
			},
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Since: "6.2.0", Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local: func(c *Ctx) {
					c.help("SLOWLOG",
						"GET [<count>]", "    Return top <count> entries from the slowlog (default: 10, -1 mean all).", "    Entries are made of:",
						"    id, timestamp, time in microseconds, arguments array, client IP and port,", "    client name",
						"LEN", "    Return the length of the slowlog.",
						"RESET", "    Reset the slowlog.")
				},
			},
		},
	}
}

func runSlowlogGet(c *Ctx) {
	count := int64(10)
	if len(c.Args) > 3 {
		c.Out = AppendArityError(c.Out, c.Env.Table.find([]byte("slowlog|get")))
		return
	}
	if len(c.Args) == 3 {
		var ok bool
		if count, ok = resp.ParseInt64(c.Args[2]); !ok || count < -1 {
			c.Error("ERR count should be greater than or equal to -1")
			return
		}
	}
	l := c.Env.Slow
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.entries)
	if count >= 0 {
		n = int(min(int64(n), count))
	}
	c.Array(n)
	for i := range n {
		e := &l.entries[len(l.entries)-1-i]
		c.Array(6)
		c.Int(e.id)
		c.Int(e.at.Unix())
		c.Int(e.took.Microseconds())
		c.Out = resp.AppendBulkArray(c.Out, e.args...)
		c.BulkString(e.addr)
		c.BulkString(e.name)
	}
}
