package command

import (
	"context"
	"slices"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/resp"
)

// Messages is what a transaction has published: a callList with a pubsub.Kind in place of the database.
// A message is a channel, a payload, and a pubsub.Envelope if the node of the transaction has sent it.
type Messages []byte

// Publish sends the messages as far as that is left to the client's node, and reports whether another node gets any.
// recovered says that the node of the transaction may not have done its part.
func (m Messages) Publish(hub *pubsub.Hub, recovered bool) (sent bool) {
	for list := callList(m); len(list) > 0; {
		db, args := list.take(nil)
		kind, envelope := pubsub.Kind(db), pubsub.Envelope(nil)
		if len(args) < 2 || kind > pubsub.Shard {
			continue
		}
		if len(args) > 2 {
			envelope = args[2]
		}
		if recovered {
			hub.PublishTo(envelope, kind, args[0], args[1])
		}
		sent = hub.PublishBeside(envelope, kind, args[0], args[1]) || sent || recovered
	}
	return sent
}

// publish adds a message to those of the run.
func (t *Tx) publish(kind pubsub.Kind, channel, payload []byte) {
	hub, from := t.env.Broker.Hub, len(t.messages)
	if envelope := hub.Address(kind, channel); envelope != nil && t.isTransaction() {
		t.messages = t.messages.add(uint8(kind), channel, payload, envelope)
		added := t.messages[from:]
		_, kept := added.take(nil)
		if t.run.Publish(func() { hub.PublishTo(envelope, kind, kept[0], kept[1]) }) {
			return
		}
	}
	t.messages = t.messages[:from].add(uint8(kind), channel, payload)
}

// isTransaction reports whether the run has a script or EXEC. Plain commands that only share a run promise no order
// of their messages among those of other clients.
func (t *Tx) isTransaction() bool {
	if short, inSeries := t.run.(*shortRun); inSeries {
		return short.hasTransactions(t.env.Table)
	}
	return t.program.Messaging != Publishes
}

func publish(c *Ctx, kind pubsub.Kind) {
	hub, channel, payload := c.Env.Broker.Hub, c.Args[1], c.Args[2]
	switch {
	case len(channel)+len(payload) > pubsub.MaxMessage:
		c.Error("ERR the message exceeds 32 MiB")
	case c.Tx == nil:
		c.Int(int64(hub.Publish(kind, channel, payload)))
	case len(c.Tx.messages)+len(channel)+len(payload) > pubsub.MaxMessage:
		c.Error("ERR the messages of a transaction or script exceed 32 MiB")
	default:
		c.Tx.publish(kind, channel, payload)
		c.Int(int64(hub.Receivers(kind, channel)))
	}
}

// noteMiss publishes the event keymiss for a step, if that is wanted. The events of a run are bounded
// like its messages; further ones are dropped.
func (t *Tx) noteMiss(s *op.Step) {
	if hub := t.env.Broker.Hub; hub.ReportsMisses() && t.missBytes < pubsub.MaxMessage {
		const callbackSize = 64
		t.missBytes += len(s.Key) + callbackSize
		db, key := s.DB, slices.Clone(s.Key)
		t.AfterCommit(func() { hub.Missed(db, key) })
	}
}

func subscribe(c *Ctx, kind pubsub.Kind, verb string) {
	for _, name := range c.Args[1:] {
		if err := c.Session.Push.Subscribe(kind, string(name)); err != nil {
			c.Error("ERR " + err.Error())
			return
		}
		c.confirm(kind, verb, new(string(name)))
	}
}

func unsubscribe(c *Ctx, kind pubsub.Kind, verb string) {
	var names []string
	for _, name := range c.Args[1:] {
		names = append(names, string(name))
	}
	if names == nil {
		names = c.Session.Push.Subscriptions(kind)
	}
	if len(names) == 0 {
		c.confirm(kind, verb, nil)
	}
	for _, name := range names {
		c.Session.Push.Unsubscribe(kind, name)
		c.confirm(kind, verb, &name)
	}
}

// confirm replies that a subscription has begun or ended. name is nil if there was none.
func (c *Ctx) confirm(kind pubsub.Kind, verb string, name *string) {
	c.Out = resp.AppendPushHeader(c.Out, c.Session.Proto, 3)
	if c.BulkString(verb); name == nil {
		c.Null()
	} else {
		c.BulkString(*name)
	}
	c.Int(int64(c.Session.Push.Count(kind)))
}

// onlySubscribes reports whether the client could not tell a reply from a message.
func (s *Session) onlySubscribes() bool { return s.Proto == 2 && s.Push.Subscribed() }

// RefuseSubscriber returns the error for a command that the client's subscriptions exclude, or nil.
func (s *Session) RefuseSubscriber(cmd *Command) []byte {
	if !s.onlySubscribes() || cmd.Messaging == Subscribes || cmd.Has(WhileSubscribed) {
		return nil
	}
	return redcon.AppendError(nil, "ERR Can't execute '"+cmd.FullName()+"': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
}

// subscribed returns the names with subscribers. A node that redirects knows only its own, because
// clients of Redis Cluster add up the answers of all nodes.
func (c *Ctx) subscribed(kind pubsub.Kind) []string {
	return c.Env.Broker.Hub.Names(kind, !c.redirects())
}

func listChannels(c *Ctx, kind pubsub.Kind) {
	if len(c.Args) > 3 {
		c.errorAbout("ERR unknown subcommand or wrong number of arguments for '", c.Args[1], "'. Try PUBSUB HELP.")
		return
	}
	names := c.subscribed(kind)
	if len(c.Args) == 3 {
		names = slices.DeleteFunc(names, func(name string) bool { return !resp.Match(c.Args[2], []byte(name)) })
	}
	slices.Sort(names)
	c.Out = resp.AppendBulkArray(c.Out, names...)
}

func countSubscribers(c *Ctx, kind pubsub.Kind) {
	c.Array(2 * len(c.Args[2:]))
	for _, name := range c.Args[2:] {
		c.Bulk(name)
		c.Int(int64(c.Env.Broker.Hub.Subscribers(kind, name, !c.redirects())))
	}
}

// awaitAnnounced waits until all nodes know what the clients of this node want to hear.
func (c *Ctx) awaitAnnounced(ctx context.Context) {
	known := make(chan struct{})
	c.Env.Broker.Hub.Sync(func() { close(known) })
	c.Env.Requests.EndTurn()
	select {
	case <-known:
	case <-ctx.Done():
	}
}

// infoPubSub writes the lines of INFO's section stats about the clients of this node.
func infoPubSub(c *Ctx, w *infoWriter) {
	hub, tracked := c.Env.Broker.Hub, c.Env.Broker.TableStats()
	w.number("pubsub_channels", int64(len(hub.Names(pubsub.Channel, false))))
	w.number("pubsub_patterns", int64(len(hub.Names(pubsub.Pattern, false))))
	w.number("pubsubshard_channels", int64(len(hub.Names(pubsub.Shard, false))))
	w.number("tracking_total_keys", int64(tracked.Keys))
	w.number("tracking_total_items", int64(tracked.Entries))
	w.number("tracking_total_prefixes", int64(tracked.Prefixes))
}
