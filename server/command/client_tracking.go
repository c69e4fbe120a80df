package command

import (
	"slices"
	"strings"

	"kvstore/cluster/pubsub"
	"kvstore/cluster/ring"
	"kvstore/resp"
	"kvstore/server/push"
)

// trackingCommands returns the subcommands of CLIENT for caches in clients.
func trackingCommands() []*Command {
	const flags = clientCommandFlags
	prefix := stringArg("prefix").after("PREFIX").optional().multiple()
	prefix.Flags |= MultipleToken
	return []*Command{
		{
			Name: "tracking", Arity: -3, Flags: flags, Since: "6.0.0", Complexity: "O(N*N) for N prefixes",
			Summary: "Has the server report changes of the keys that the client caches.",
			Args: []Arg{oneOf("status", tokenArg("on", "ON"), tokenArg("off", "OFF")), integerArg("client-id").after("REDIRECT").optional(), prefix,
				tokenArg("bcast", "BCAST").optional(), tokenArg("optin", "OPTIN").optional(),
				tokenArg("optout", "OPTOUT").optional(), tokenArg("noloop", "NOLOOP").optional()},
			Messaging: Announces, Local: runClientTracking,
			Spread: &Spread{Names: listenerIDs, OnlyNamed: true, Serve: serveListener},
		},
		{
			Name: "caching", Traits: Inert, Arity: 3, Flags: flags, Since: "6.0.0", Complexity: "O(1)",
			Summary: "Says whether the keys of the next command are tracked.",
			Args:    []Arg{oneOf("mode", tokenArg("yes", "YES"), tokenArg("no", "NO"))},
			Local:   runClientCaching,
		},
		{
			Name: "getredir", Arity: 2, Flags: flags, Since: "6.0.0", Complexity: "O(1)",
			Summary: "Returns the ID of the connection that gets the invalidations.",
			Local:   func(c *Ctx) { c.Int(redirectOf(c.Session.Push.Info())) },
		},
		{
			Name: "trackinginfo", Arity: 2, Flags: flags, Since: "6.2.0", Complexity: "O(1)",
			Summary: "Returns the connection's options of CLIENT TRACKING.",
			Local:   runClientTrackingInfo,
		},
	}
}

// EachCachedKey calls fn for each key on which a reply depends that clients may cache. The keys of a
// script are those of its inner commands.
func (c *Command) EachCachedKey(args [][]byte, fn func(key []byte)) {
	if c.Flags&ReadOnly != 0 && c.Categories&CatScripting == 0 {
		c.EachStoredKey(0, args, func(_ uint8, key []byte) { fn(key) })
	}
}

// trackedAt returns this node if the reads of the present command are tracked, else 0.
func (s *Session) trackedAt() ring.NodeID {
	if s.Push == nil || !s.Push.TracksReads(s.Caching) {
		return 0
	}
	return s.Push.Hub().Self()
}

// trackingOptions holds the parsed options of CLIENT TRACKING.
type trackingOptions struct {
	push.Tracking
	broadcast bool
}

// maxPrefixes bounds the prefixes of a client. Every write is compared with each of them.
const maxPrefixes = 1024

// parse parses the options. It returns the error, or "".
func (o *trackingOptions) parse(args [][]byte, exists func(client uint64) bool) string {
	for i := 0; i < len(args); i++ {
		switch word, more := args[i], i+1 < len(args); {
		case equalFold(word, "redirect") && more:
			i++
			id, ok := resp.ParseInt64(args[i])
			switch {
			case o.Redirect != 0:
				return "ERR A client can only redirect to a single other client"
			case !ok:
				return resp.ErrTextNotInteger
			case !exists(uint64(id)):
				return "ERR The client ID you want redirect to does not exist"
			}
			o.Redirect = uint64(id)
		case equalFold(word, "prefix") && more:
			i++
			o.Prefixes = append(o.Prefixes, string(args[i]))
		case equalFold(word, "bcast"):
			o.broadcast = true
		case equalFold(word, "optin"):
			o.OptIn = true
		case equalFold(word, "optout"):
			o.OptOut = true
		case equalFold(word, "noloop"):
			o.NoLoop = true
		default:
			return resp.ErrTextSyntax
		}
	}
	return ""
}

// conflict returns why the options contradict each other or the present ones, or "".
func (o *trackingOptions) conflict(present push.Info) string {
	const disableFirst = " before disabling tracking for this client, and then re-enabling it with a different mode."
	switch {
	case !o.broadcast && len(o.Prefixes) > 0:
		return "ERR PREFIX option requires BCAST mode to be enabled"
	case present.Tracks && present.Broadcast() != o.broadcast:
		return "ERR You can't switch BCAST mode on/off" + disableFirst
	case o.broadcast && (o.OptIn || o.OptOut):
		return "ERR OPTIN and OPTOUT are not compatible with BCAST"
	case o.OptIn && o.OptOut:
		return "ERR You can't specify both OPTIN mode and OPTOUT mode"
	case o.OptIn && present.OptOut, o.OptOut && present.OptIn:
		return "ERR You can't switch OPTIN/OPTOUT mode" + disableFirst
	case len(o.Prefixes)+len(present.Prefixes) > maxPrefixes:
		return "ERR a client can track at most 1024 prefixes"
	}
	for i, p := range o.Prefixes {
		if text := overlap(p, present.Prefixes, "an existing"); text != "" {
			return text
		}
		if text := overlap(p, o.Prefixes[i+1:], "another provided"); text != "" {
			return text
		}
	}
	return ""
}

// overlap returns the error if a key could have both the prefix and one of the others, or "".
func overlap(prefix string, others []string, which string) string {
	for _, other := range others {
		if strings.HasPrefix(prefix, other) || strings.HasPrefix(other, prefix) {
			return printable(slices.Concat([]byte("ERR Prefix '"), echo([]byte(prefix)), []byte("' overlaps with "+which+" prefix '"),
				echo([]byte(other)), []byte("'. Prefixes for a single client must not overlap.")))
		}
	}
	return ""
}

func runClientTracking(c *Ctx) {
	var o trackingOptions
	switch text := o.parse(c.Args[3:], func(id uint64) bool { return len(c.Answers) > 0 || c.Env.Broker.Has(id) }); {
	case text != "":
		c.Error(text)
	case equalFold(c.Args[2], "on"):
		c.startTracking(&o)
	case equalFold(c.Args[2], "off"):
		c.Session.Push.StopTracking()
		c.Session.Caching = false
		c.OK()
	default:
		c.Error(resp.ErrTextSyntax)
	}
}

func (c *Ctx) startTracking(o *trackingOptions) {
	present := c.Session.Push.Info()
	if text := o.conflict(present); text != "" {
		c.Error(text)
		return
	}
	if o.broadcast && len(o.Prefixes) == 0 {
		o.Prefixes = []string{""}
	}
	o.Prefixes = append(o.Prefixes, present.Prefixes...)
	slices.Sort(o.Prefixes)
	o.Prefixes = slices.Compact(o.Prefixes)
	var route *pubsub.Route
	if len(c.Answers) > 0 {
		route = c.Env.Broker.Hub.RouteTo(c.Answers[0].From, o.Redirect)
	}
	c.Session.Push.Track(o.Tracking, route)
	c.OK()
}

func runClientCaching(c *Ctx) {
	yes, no := equalFold(c.Args[2], "yes"), equalFold(c.Args[2], "no")
	switch t := c.Session.Push.Info(); {
	case !t.Tracks:
		c.Error("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case yes && !t.OptIn:
		c.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case no && !t.OptOut:
		c.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case yes || no:
		c.Session.Caching = true
		c.OK()
	default:
		c.Error(resp.ErrTextSyntax)
	}
}

// redirectOf returns the client that gets the invalidations: 0 for the same, -1 without tracking.
func redirectOf(t push.Info) int64 {
	if !t.Tracks {
		return -1
	}
	return int64(t.Redirect)
}

func runClientTrackingInfo(c *Ctx) {
	t, caching := c.Session.Push.Info(), c.Session.Caching
	var flags []string
	for _, f := range [...]struct {
		set  bool
		name string
	}{
		{!t.Tracks, "off"}, {t.Tracks, "on"}, {t.Broadcast(), "bcast"}, {t.OptIn, "optin"}, {t.OptIn && caching, "caching-yes"},
		{t.OptOut, "optout"}, {t.OptOut && caching, "caching-no"}, {t.NoLoop, "noloop"}, {t.BrokenRedirect, "broken_redirect"},
	} {
		if f.set {
			flags = append(flags, f.name)
		}
	}
	c.Map(3)
	c.BulkString("flags")
	c.Set(len(flags))
	for _, f := range flags {
		c.BulkString(f)
	}
	c.BulkString("redirect")
	c.Int(redirectOf(t))
	c.BulkString("prefixes")
	c.Out = resp.AppendBulkArray(c.Out, t.Prefixes...)
}
