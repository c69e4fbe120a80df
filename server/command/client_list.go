package command

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/cluster/pubsub"
	"kvstore/resp"
	"kvstore/server/acl"
	"kvstore/storage/key"
)

// allClientsCommands returns the subcommands for all connections of the node.
func allClientsCommands() []*Command {
	const flags = clientCommandFlags | Admin
	clientType := oneOf("client-type", tokenArg("normal", "NORMAL"), tokenArg("master", "MASTER"),
		tokenArg("replica", "REPLICA"), tokenArg("pubsub", "PUBSUB")).after("TYPE")
	return []*Command{
		{
			Name: "list", Arity: -2, Flags: flags, Since: "2.4.0", Tips: []string{"nondeterministic_output"},
			Complexity: "O(N) where N is the number of client connections",
			History: []Change{{"2.8.12", "Added the field `id`."}, {"5.0.0", "Added `TYPE`."},
				{"6.2.0", "Added `ID` and the field `laddr`."}, {"7.2.0", "Added the fields `lib-name` and `lib-ver`."}},
			Summary: "Lists the connections within `server.scope`, or those with some IDs at any node.",
			Args:    []Arg{clientType.since("5.0.0").optional(), integerArg("client-id").after("ID").since("6.2.0").optional().multiple()},
			Local:   runClientList,
			Spread:  &Spread{Names: listedIDs, NeedsAll: true, Serve: serveClientList},
		},
		{
			Name: "kill", Traits: Fences, Arity: -3, Flags: flags, Since: "2.4.0",
			Complexity: "O(N) where N is the number of client connections",
			History: []Change{{"2.8.12", "Added filters."}, {"3.2.0", "Added the type `master`."},
				{"6.2.0", "Added `LADDR`."}},
			Summary: "Closes connections within `server.scope`, or the one with an ID at any node.",
			Args: []Arg{oneOf("filter", stringArg("old-format"), block("new-format",
				integerArg("client-id").after("ID").optional(), clientType.optional(),
				stringArg("username").after("USER").optional(), stringArg("addr").after("ADDR").optional(),
				stringArg("laddr").after("LADDR").since("6.2.0").optional(),
				oneOf("skipme", tokenArg("yes", "YES"), tokenArg("no", "NO")).after("SKIPME").optional(),
				integerArg("maxage").after("MAXAGE").optional()).multiple())},
			Local:  runClientKill,
			Spread: &Spread{Names: killedIDs, Serve: serveBy(runClientKill)},
		},
	}
}

// pauseCommands returns the subcommands that pause all clients of the node.
func pauseCommands() []*Command {
	const flags = clientCommandFlags | Admin
	return []*Command{
		{
			Name: "pause", Traits: Fences, Arity: -3, Flags: flags, Since: "2.9.50", Complexity: "O(1)",
			History: []Change{{"6.2.0", "Added `WRITE` and `ALL`."}},
			Summary: "Suspends the clients within `server.scope` for some milliseconds: their writes, or all commands.",
			Args: []Arg{integerArg("timeout"), oneOf("mode", tokenArg("write", "WRITE"), tokenArg("all", "ALL")).
				since("6.2.0").optional()},
			Local:  runClientPause,
			Spread: &Spread{Begin: beginClusterPause, Join: joinBy(awaitPause)},
		},
		{
			Name: "unpause", Traits: Unpauses, Arity: 2, Flags: flags, Since: "6.2.0", Complexity: "O(N) where N is the number of client connections",
			Summary: "Resumes the clients after CLIENT PAUSE.",
			Local:   runClientUnpause,
			Spread:  &Spread{Begin: endClusterPause, Join: joinBy(unpauseOwn)},
		},
	}
}

// parsePause replies with an error if the arguments are invalid.
func parsePause(c *Ctx) (d time.Duration, all, ok bool) {
	all = true
	if len(c.Args) > 3 {
		switch mode := c.Args[3]; {
		case len(c.Args) > 4:
			c.Error(resp.ErrTextSyntax)
			return 0, false, false
		case equalFold(mode, "write"):
			all = false
		case !equalFold(mode, "all"):
			c.Error("ERR CLIENT PAUSE mode must be WRITE or ALL")
			return 0, false, false
		}
	}
	millis, ok := resp.ParseInt64(c.Args[2])
	switch {
	case !ok || millis > maxPause:
		c.Error("ERR timeout is not an integer or out of range")
	case millis < 0:
		c.Error("ERR timeout is negative")
	default:
		return time.Duration(millis) * time.Millisecond, all, true
	}
	return 0, false, false
}

func runClientPause(c *Ctx) {
	if !c.coversCluster() {
		pauseHere(c)
	} else if _, _, ok := parsePause(c); ok { // beginClusterPause has run
		awaitPause(c)
	}
}

func beginClusterPause(c *Ctx) (state []byte) {
	if d, all, ok := parsePause(c); ok {
		return c.Env.ClusterPause.Begin(d, all)
	}
	return nil
}

// pauseHere pauses only the clients of this node.
func pauseHere(c *Ctx) {
	if d, all, ok := parsePause(c); ok {
		c.Env.Clients.Pause(d, all)
		awaitPause(c)
	}
}

// awaitPause replies once the writes under way have ended.
func awaitPause(c *Ctx) {
	c.fence(nil)
	c.OK()
}

func runClientUnpause(c *Ctx) {
	if !c.coversCluster() {
		c.Env.ClusterPause.EndHere()
	}
	unpauseOwn(c)
}

func endClusterPause(c *Ctx) (state []byte) { return c.Env.ClusterPause.End() }

// unpauseOwn ends the effect of pauseHere.
func unpauseOwn(c *Ctx) {
	c.Env.Clients.Unpause()
	c.OK()
}

// joinBy returns a Spread.Join that merges a state of Env.ClusterPause, and then answers like serveBy.
func joinBy(run func(*Ctx)) func(*Ctx, []byte) []byte {
	return func(c *Ctx, state []byte) []byte {
		if err := c.Env.ClusterPause.Merge(state); err != nil {
			return AppendError(nil, err)
		}
		return serveBy(run)(c, 0)
	}
}

// maxPause is ten years, in milliseconds.
const maxPause = 10 * 365 * 24 * 60 * 60 * 1000

// clientFilter selects clients for CLIENT LIST and CLIENT KILL. The zero filter selects all.
type clientFilter struct {
	ids         []uint64
	addr, laddr string
	clientType  string
	maxAge      time.Duration
	user        *acl.User
	keepSelf    bool
}

func (f *clientFilter) takes(s *Session, self uint64, now time.Time) bool {
	return (f.clientType == "" || f.clientType == clientType(s)) &&
		(f.ids == nil || containsID(f.ids, s.ID)) &&
		(f.user == nil || f.user.Name == s.userName()) &&
		(f.addr == "" || f.addr == s.Addr) &&
		(f.laddr == "" || f.laddr == s.LAddr) &&
		(f.maxAge == 0 || now.Sub(s.Created) >= f.maxAge) &&
		!(f.keepSelf && s.ID == self)
}

func containsID(ids []uint64, id uint64) bool {
	return slices.Contains(ids, id)
}

// parseType parses a client type. No client is a master or a replica.
func (f *clientFilter) parseType(word []byte) bool {
	f.clientType = strings.ToLower(string(word))
	return slices.Contains([]string{"normal", "pubsub", "master", "replica", "slave"}, f.clientType)
}

func clientType(s *Session) string {
	if s.Push.Info().Subscribed() {
		return "pubsub"
	}
	return "normal"
}

func (c *Ctx) unknownClientType(word []byte) {
	c.errorAbout("ERR Unknown client type '", word, "'")
}

func runClientInfo(c *Ctx) {
	line := appendClient(nil, &ClientInfo{Session: *c.Session}, time.Now())
	c.Out = resp.AppendVerbatim(c.Out, c.Session.Proto, "txt", string(line))
}

func runClientList(c *Ctx) {
	var f clientFilter
	if !f.parseList(c) {
		return
	}
	lists := []string{string(f.list(c))}
	for _, a := range c.Answers {
		if a.Body == nil {
			c.Error("TIMEOUT the node " + c.nameOf(a.From) + " has not listed its clients, and is not down; try again")
			return
		}
		lists = append(lists, string(a.Body))
	}
	slices.Sort(lists) // by ID, because each node has a range of them, and all have the same length
	c.Out = resp.AppendVerbatim(c.Out, c.Session.Proto, "txt", strings.Join(lists, ""))
}

// parseList is parseKill for CLIENT LIST.
func (f *clientFilter) parseList(c *Ctx) bool {
	switch args := c.Args[2:]; {
	case len(args) == 0:
	case equalFold(args[0], "type") && len(args) == 2:
		if !f.parseType(args[1]) {
			c.unknownClientType(args[1])
			return false
		}
	case equalFold(args[0], "id") && len(args) > 1:
		for _, a := range args[1:] {
			id, ok := resp.ParseInt64(a)
			if !ok {
				c.Error("ERR Invalid client ID")
				return false
			}
			f.ids = append(f.ids, uint64(id))
		}
	default:
		c.Error(resp.ErrTextSyntax)
		return false
	}
	return true
}

// list returns the lines of the selected clients of this node.
func (f *clientFilter) list(c *Ctx) (text []byte) {
	now := time.Now()
	for _, client := range c.Env.Clients.List() {
		if client.ID == c.Session.ID {
			client.Session = *c.Session // more recent than the copy
		}
		if f.takes(&client.Session, 0, now) {
			text = appendClient(text, &client, now)
		}
	}
	return text
}

// appendClient appends a line of CLIENT LIST. Fields without a meaning here have the value of an
// idle client in Redis.
func appendClient(dst []byte, client *ClientInfo, now time.Time) []byte {
	s, pushed := &client.Session, client.Push.Info()
	number := func(name string, n int64) {
		dst = append(dst, name...)
		dst = strconv.AppendInt(dst, n, 10)
	}
	text := func(name, value string) { dst = append(append(dst, name...), value...) }
	number("id=", int64(s.ID))
	text(" addr=", s.Addr)
	text(" laddr=", s.LAddr)
	text(" fd=-1 name=", s.Name)
	number(" age=", secondsSince(s.Created, now))
	number(" idle=", secondsSince(s.LastActive, now))
	text(" flags=", clientFlags(client))
	number(" db=", int64(key.DatabaseNumber(s.DB)))
	number(" sub=", int64(pushed.Subscriptions[pubsub.Channel]))
	number(" psub=", int64(pushed.Subscriptions[pubsub.Pattern]))
	number(" ssub=", int64(pushed.Subscriptions[pubsub.Shard]))
	if s.InMulti {
		number(" multi=", int64(s.Queued))
	} else {
		number(" multi=", -1)
	}
	number(" qbuf=", int64(s.QueryBytes))
	text(" qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0", "")
	number(" omem=", int64(s.OutputBytes+pushed.Queued))
	number(" tot-mem=", int64(s.QueryBytes+s.OutputBytes+pushed.Queued))
	text(" events=r cmd=", lastCommand(s))
	text(" user=", printable([]byte(s.userName())))
	number(" redir=", redirectOf(pushed))
	number(" resp=", int64(s.Proto))
	text(" lib-name=", s.LibName)
	text(" lib-ver=", s.LibVer)
	number(" tot-net-in=", int64(s.TotalIn))
	number(" tot-net-out=", int64(s.TotalOut))
	number(" tot-cmds=", int64(s.Commands))
	return append(dst, '\n')
}

func secondsSince(t, now time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(0, int64(now.Sub(t)/time.Second))
}

func lastCommand(s *Session) string {
	if s.LastCommand == nil {
		return "NULL"
	}
	return s.LastCommand.FullName()
}

func clientFlags(client *ClientInfo) string {
	var flags []byte
	pushed := client.Push.Info()
	for _, f := range [...]struct {
		set  bool
		flag byte
	}{{pushed.Subscribed(), 'P'}, {client.InMulti, 'x'}, {client.Blocked, 'b'}, {pushed.Tracks, 't'}, {pushed.BrokenRedirect, 'R'}, {pushed.Broadcast(), 'B'},
		{client.Close, 'c'}, {client.ReadOnly, 'r'}, {client.NoEvict, 'e'}, {client.NoTouch, 'T'}, {client.Monitors, 'O'}} {
		if f.set {
			flags = append(flags, f.flag)
		}
	}
	if flags == nil {
		return "N"
	}
	return string(flags)
}

func runClientKill(c *Ctx) {
	f := clientFilter{keepSelf: true}
	old := len(c.Args) == 3
	if old {
		f.addr, f.keepSelf = string(c.Args[2]), false
		if f.addr == "" {
			c.Error("ERR No such client")
			return
		}
	} else if !f.parseKill(c) {
		return
	}
	now := time.Now()
	killed := c.countElsewhere()
	others := []uint64{}
	for _, client := range c.Env.Clients.List() {
		switch {
		case !f.takes(&client.Session, c.Session.ID, now):
		case client.ID == c.Session.ID: // it keeps its earlier writes, and gets this reply
			c.Session.Close = true
			killed++
		case c.Env.Clients.Kill(client.ID):
			others = append(others, client.ID)
			killed++
		}
	}
	c.fence(others)
	switch {
	case !old:
		c.Int(killed)
	case killed == 0:
		c.Error("ERR No such client")
	default:
		c.OK()
	}
}

// parseKill parses the filters of CLIENT KILL. If they are invalid, it replies with an error and
// returns false.
func (f *clientFilter) parseKill(c *Ctx) bool {
	args := c.Args[2:]
	for ; len(args) >= 2; args = args[2:] {
		value := args[1]
		switch {
		case equalFold(args[0], "id"):
			id, ok := resp.ParseInt64(value)
			if !ok || id < 1 {
				c.Error("ERR client-id should be greater than 0")
				return false
			}
			f.ids = []uint64{uint64(id)}
		case equalFold(args[0], "maxage"):
			age, ok := resp.ParseInt64(value)
			if !ok {
				c.Error("ERR maxage is not an integer or out of range")
				return false
			}
			if age <= 0 {
				c.Error("ERR maxage should be greater than 0")
				return false
			}
			f.maxAge = time.Duration(min(age, int64(maxClientAge/time.Second))) * time.Second
		case equalFold(args[0], "type"):
			if !f.parseType(value) {
				c.unknownClientType(value)
				return false
			}
		case equalFold(args[0], "addr"):
			f.addr = string(value)
		case equalFold(args[0], "laddr"):
			f.laddr = string(value)
		case equalFold(args[0], "user"):
			if f.user = c.Env.Users.Get(string(value)); f.user == nil {
				c.errorAbout("ERR No such user '", value, "'")
				return false
			}
		case equalFold(args[0], "skipme") && equalFold(value, "yes"):
			f.keepSelf = true
		case equalFold(args[0], "skipme") && equalFold(value, "no"):
			f.keepSelf = false
		default:
			c.Error(resp.ErrTextSyntax)
			return false
		}
	}
	if len(args) > 0 {
		c.Error(resp.ErrTextSyntax)
		return false
	}
	return true
}

// maxClientAge keeps MAXAGE in the range of time.Duration. No connection is older than a century.
const maxClientAge = 100 * 365 * 24 * time.Hour
