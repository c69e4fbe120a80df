package command

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"kvstore/config"
	"kvstore/resp"
)

// configCommand returns CONFIG. It accepts the settings of kvstore, such as "replication.w", and
// those settings of Redis that clients use.
func configCommand() *Command {
	const flags = Admin | NoScript | Loading | Stale
	return &Command{
		Name: "config", Arity: -2, Since: "2.0.0", Complexity: "Depends on subcommand.",
		Summary: "A container for server configuration commands.",
		Sub: []*Command{
			{
				Name: "get", Arity: -3, Flags: flags, Since: "2.0.0",
				Complexity: "O(N) where N is the number of settings",
				History:    []Change{{"7.0.0", "Accepts several patterns."}},
				Summary:    "Returns the settings whose names match the patterns.",
				Args:       []Arg{stringArg("parameter").multiple()},
				Local:      runConfigGet,
			},
			{
				Name: "set", Arity: -4, Flags: flags, Since: "2.0.0",
				Complexity: "O(N) where N is the number of settings given",
				History:    []Change{{"7.0.0", "Accepts several settings."}},
				Tips:       []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
				Summary:    "Changes settings at run time: all of them, or none if one is invalid. `server.scope` says at which nodes.",
				Args:       []Arg{block("data", stringArg("parameter"), stringArg("value")).multiple()},
				Wait:       runConfigSet, // it may read files
			},
			{
				Name: "resetstat", Arity: 2, Flags: flags, Since: "2.0.0", Complexity: "O(1)",
				Tips:    []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
				Summary: "Resets the statistics that INFO reports.",
				Local:   func(c *Ctx) { c.Env.Stats.Reset(); c.Env.Stats.ExpiredAtReset.Store(c.Env.Keys.Expired()); c.OK() },
			},
			{
				Name: "rewrite", Arity: 2, Flags: flags, Since: "2.8.0", Complexity: "O(1)",
				Summary: "Returns an error, because a node never writes its configuration file. Put changed settings there yourself.",
				Local:   runConfigRewrite,
			},
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local: func(c *Ctx) {
					c.help("CONFIG",
						"GET <pattern> [<pattern> ...]", "    Return parameters matching the glob-like <pattern> and their values.",
						"SET <directive> <value> [<directive> <value> ...]", "    Set the configuration <directive> to <value>, all or none.",
						"REWRITE", "    Return an error: the node never writes its configuration file.",
						"RESETSTAT", "    Reset statistics reported by the INFO command.")
				},
			},
		},
	}
}

func runConfigRewrite(c *Ctx) {
	if file := c.Env.Info.ConfigFile; file != "" {
		c.Error(printable([]byte("ERR Rewriting config file: kvstore never writes it; put the changed settings into " + file)))
	} else {
		c.Error("ERR The server is running without a config file")
	}
}

func runConfigGet(c *Ctx) {
	found := map[string]string{}
	for _, p := range c.Args[2:] {
		pattern := bytes.ToLower(p)
		for _, s := range redisSettings() {
			if resp.Match(pattern, []byte(s.name)) {
				found[s.name] = s.get(c)
			}
		}
		for _, kv := range c.Env.Config.Get(string(pattern)) {
			found[kv[0]] = kv[1]
		}
	}
	c.Map(len(found))
	for _, name := range slices.Sorted(maps.Keys(found)) {
		c.BulkString(name)
		c.BulkString(found[name])
	}
}

// change is a new value for a setting. asked is the name that the client used, key our name for it.
type change struct {
	asked, key, value string
	keep              func(c *Ctx) // instead of a key; see redisOption
}

func runConfigSet(ctx context.Context, c *Ctx) {
	if len(c.Args)%2 != 0 {
		c.Error(resp.ErrTextSyntax)
		return
	}
	var changes []change
	named := map[string]bool{}
	for i := 2; i < len(c.Args); i += 2 {
		name := strings.ToLower(string(c.Args[i]))
		planned, err := c.planChanges(name, string(c.Args[i+1]))
		switch {
		case errors.Is(err, config.ErrNoDirective):
			c.errorAbout("ERR Unknown option or number of arguments for CONFIG SET - '", []byte(name), "'")
			return
		case err != nil:
			c.configRefused(name, err.Error())
			return
		case named[name]:
			c.configRefused(name, "duplicate parameter")
			return
		}
		changes, named[name] = append(changes, planned...), true
	}
	if !c.applyChanges(ctx, slices.DeleteFunc(slices.Clone(changes), func(ch change) bool { return ch.key == "" })) {
		return
	}
	for _, ch := range changes {
		if ch.keep != nil {
			ch.keep(c)
		}
	}
	c.awaitAnnounced(ctx) // other nodes publish the keyspace events that this one names
	c.OK()
}

// applyChanges puts changes in force. After false it has replied.
func (c *Ctx) applyChanges(ctx context.Context, changes []change) (ok bool) {
	adoptsPassword := slices.ContainsFunc(changes, func(ch change) bool { return ch.key == passwordKey })
	if c.Env.ClusterScope {
		if changes, ok = c.share(ctx, changes); !ok {
			return false
		}
		adoptsPassword = adoptsPassword && !replacesPassword(changes)
	}
	formerPasswords := c.Env.Passwords()
	if at, err := c.Env.Config.Set(pairsOf(changes)); err != nil {
		c.configRefused(changes[at].asked, err.Error())
		return false
	}
	if adoptsPassword {
		if err := c.Env.Users.AdoptConfigured(ctx); err != nil {
			c.Error("ERR the setting has changed, but the default user may still have the passwords of ACL SETUSER: " + err.Error())
			return false
		}
	}
	for _, password := range formerPasswords {
		if err := c.Env.Users.DropAdopted(ctx, password); err != nil {
			c.Error("ERR the setting has changed, but the former password may be valid until ACL SETUSER removes it: " + err.Error())
			return false
		}
	}
	return true
}

func pairsOf(changes []change) (pairs [][2]string) {
	for _, ch := range changes {
		pairs = append(pairs, [2]string{ch.key, ch.value})
	}
	return pairs
}

// planChanges translates a setting to ours. A name of Redis means what it does in a redis.conf.
func (c *Ctx) planChanges(name, value string) (changes []change, err error) {
	s := redisSetting(name)
	switch _, isOwn := c.setting(name); {
	case isOwn:
		return []change{{asked: name, key: name, value: value}}, nil
	case s != nil && s.set != nil:
		kept, err := s.set(value)
		return []change{kept}, err
	}
	pairs, err := c.Env.Config.Translate(name, value)
	if isFixed := errors.Is(err, config.ErrNeedsRestart) || errors.Is(err, config.ErrNoDirective); isFixed && s != nil {
		if value == s.get(c) {
			return nil, nil
		}
		return nil, errors.New("can't set immutable config, it is always '" + s.get(c) + "'")
	}
	for _, pair := range pairs {
		changes = append(changes, change{asked: name, key: pair[0], value: pair[1]})
	}
	return changes, err
}

// setting returns the value of one of kvstore's settings.
func (c *Ctx) setting(key string) (value string, ok bool) {
	for _, kv := range c.Env.Config.Get(key) {
		if kv[0] == key {
			return kv[1], true
		}
	}
	return "", false
}

func (c *Ctx) configRefused(name, why string) {
	c.Error(printable([]byte("ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + why)))
}
