package command

import (
	"slices"

	"kvstore/cluster/pubsub"
)

// Messaging says how a Local command concerns other nodes.
type Messaging uint8

const (
	// Publishes: the command runs once the earlier commands of its connection are complete.
	Publishes Messaging = iota + 1
	// Announces: the reply waits until all nodes know what the client wants to hear.
	Announces
	// Subscribes is Announces with a reply that CLIENT REPLY does not suppress.
	Subscribes
)

const pubSubFlags = PubSub | Loading | Stale

// pubSubCommands returns the commands of publish/subscribe.
func pubSubCommands() []*Command {
	all := slices.Concat(
		subscribeCommands(pubsub.Channel, "", "2.0.0", "channels", stringArg("channel")),
		subscribeCommands(pubsub.Pattern, "p", "2.0.0", "patterns of channels", patternArg("pattern")),
		subscribeCommands(pubsub.Shard, "s", "7.0.0", "shard channels", stringArg("shardchannel")),
		[]*Command{
			{
				Name: "publish", Arity: 3, Flags: pubSubFlags | Fast, Since: "2.0.0",
				Complexity: "O(N+M) for N subscribers of the channel and M patterns with subscribers",
				Summary:    "Sends a message to the subscribers of a channel on all nodes, and returns their number.",
				Args:       []Arg{stringArg("channel"), stringArg("message")},
				Messaging:  Publishes, Local: func(c *Ctx) { publish(c, pubsub.Channel) },
			},
			oneKey(KeyNotKey, &Command{
				Name: "spublish", Arity: 3, Flags: pubSubFlags | Fast, Since: "7.0.0",
				Complexity: "O(N) for N subscribers of the channel",
				Summary:    "Sends a message to the subscribers of a shard channel, and returns their number.",
				Args:       []Arg{stringArg("shardchannel"), stringArg("message")},
				Messaging:  Publishes, Local: func(c *Ctx) { publish(c, pubsub.Shard) },
			}),
			pubSubCommand(),
		})
	for _, c := range all {
		if inFamily(c, GroupPubSub, 0); c.Messaging == Publishes {
			c.InTx = c.Local
		}
	}
	return all
}

// subscribeCommands returns the commands that begin and end subscriptions of a kind.
func subscribeCommands(kind pubsub.Kind, prefix, since, what string, name Arg) []*Command {
	both := []*Command{
		{
			Name: prefix + "subscribe", Arity: -2, Args: []Arg{name.multiple()},
			Summary: "Subscribes to " + what + ".",
			Local:   func(c *Ctx) { subscribe(c, kind, prefix+"subscribe") },
		},
		{
			Name: prefix + "unsubscribe", Arity: -1, Args: []Arg{name.optional().multiple()},
			Summary: "Ends subscriptions to " + what + "; all of them if none is named.",
			Local:   func(c *Ctx) { unsubscribe(c, kind, prefix+"unsubscribe") },
		},
	}
	if both[0].Traits = ChannelNames; kind == pubsub.Pattern {
		both[0].Traits = ChannelPatterns
	}
	for _, c := range both {
		c.Flags, c.Since, c.Complexity, c.Messaging = pubSubFlags|NoScript, since, "O(N) for N "+what, Subscribes
		if kind == pubsub.Shard {
			manyKeys(KeyNotKey, 1, c)
		}
	}
	return both
}

// pubSubCommand returns PUBSUB, which describes the subscriptions.
func pubSubCommand() *Command {
	channels := func(name, since, what string, kind pubsub.Kind) *Command {
		return &Command{
			Name: name, Arity: -2, Flags: pubSubFlags, Since: since, Complexity: "O(N) for N " + what + " with subscribers",
			Summary: "Lists the " + what + " that have subscribers.",
			Args:    []Arg{patternArg("pattern").optional()},
			Local:   func(c *Ctx) { listChannels(c, kind) },
		}
	}
	numSub := func(name, since, what, arg string, kind pubsub.Kind) *Command {
		return &Command{
			Name: name, Arity: -2, Flags: pubSubFlags, Since: since, Complexity: "O(N) for N " + what,
			Summary: "Counts the subscribers of " + what + ".",
			Args:    []Arg{stringArg(arg).optional().multiple()},
			Local:   func(c *Ctx) { countSubscribers(c, kind) },
		}
	}
	return &Command{
		Name: "pubsub", Arity: -2, Since: "2.8.0", Complexity: "Depends on subcommand.",
		Summary: "A container for commands that describe subscriptions.",
		Sub: []*Command{
			channels("channels", "2.8.0", "channels", pubsub.Channel),
			channels("shardchannels", "7.0.0", "shard channels", pubsub.Shard),
			numSub("numsub", "2.8.0", "channels", "channel", pubsub.Channel),
			numSub("shardnumsub", "7.0.0", "shard channels", "shardchannel", pubsub.Shard),
			{
				Name: "numpat", Arity: 2, Flags: pubSubFlags, Since: "2.8.0", Complexity: "O(N) for N patterns",
				Summary: "Counts the patterns that have subscribers.",
				Local:   func(c *Ctx) { c.Int(int64(len(c.subscribed(pubsub.Pattern)))) },
			},
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Since: "6.2.0", Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local: func(c *Ctx) {
					c.help("PUBSUB",
						"CHANNELS [<pattern>]", "    List the channels that have subscribers.",
						"NUMPAT", "    Count the patterns that have subscribers.",
						"NUMSUB [<channel> ...]", "    Count the subscribers of channels, without those of patterns.",
						"SHARDCHANNELS [<pattern>]", "    List the shard channels that have subscribers.",
						"SHARDNUMSUB [<shardchannel> ...]", "    Count the subscribers of shard channels.")
				},
			},
		},
	}
}
