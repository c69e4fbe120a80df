package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/resp/client"
	"kvstore/server/migrate/group"
)

// fatal is an error that ends a move. All others are shown, and the step is repeated.
type fatal struct{ error }

func (f fatal) Unwrap() error { return f.error }

func isFatal(err error) bool {
	_, is := errors.AsType[fatal](err)
	reply, _ := errors.AsType[client.Error](err)
	return is || slices.Contains([]string{"ERR", "NOPERM", "NOAUTH", "WRONGPASS", "DENIED"}, reply.Code())
}

var errSlotsMove = fatal{errors.New("slots of the source are moving, and a move cannot follow keys from one master to another; " +
	"when the resharding is over, delete the directory of the move and begin again with --replace")}

// shard is a master of the source with its slots.
type shard struct {
	host  string
	slots [ring.Slots]bool
}

func (s *shard) has(name []byte) bool { return s.slots[ring.SlotOf(name)] }

// source is a Redis or a Redis Cluster. Any goroutine may use it.
type source struct {
	address      client.Address
	selection    Selection
	clustered    bool
	isKvstore    bool // the node at address then stands for its cluster
	isKvrocks    bool
	dumpsExactly bool // see the function
	// appearsClustered says that clients take it for a Redis Cluster.
	appearsClustered bool
	shards           []*shard       // as they were at the start
	groups           []*group.Group // of each shard
	name             string         // under which a Sentinel was asked for the master, or ""
	first            group.Server   // the server at address, as it was at the start

	mu    sync.Mutex
	hosts []string // of all known servers
}

// openSource looks at the Redis or Sentinel at an address. role is its name in errors.
func openSource(ctx context.Context, role string, a client.Address, selection Selection, o MoveOptions) (*source, error) {
	s := &source{address: a, selection: selection, hosts: []string{a.Host}}
	sentinels, err := openSentinels(ctx, a, o)
	if sentinels != nil {
		s.name, s.address.Host = sentinels.Name, cmp.Or(sentinels.Master(ctx), a.Host)
	}
	if err == nil {
		err = s.learn(ctx, sentinels)
	}
	if err == nil && sentinels == nil && o.Master != "" {
		err = errors.New("it is no Sentinel; leave out --master")
	}
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", role, s.address, err)
	}
	return s, nil
}

func infoOf(ctx context.Context, a client.Address, sections ...string) (map[string]string, error) {
	c, err := client.Dial(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Info(sections...)
}

// openSentinels returns nil unless the address is that of a Sentinel. That may take the login of its master, one
// of its own, or none.
func openSentinels(ctx context.Context, a client.Address, o MoveOptions) (*group.Sentinels, error) {
	info, err := infoOf(ctx, a)
	if isReply(err) {
		a.User, a.Password = o.SentinelUser, o.SentinelPassword
		info, _ = infoOf(ctx, a) // the first error counts
	}
	if info["sentinel_masters"] == "" {
		return nil, err
	}
	return group.OpenSentinels(ctx, a, o.Master)
}

func (s *source) learn(ctx context.Context, sentinels *group.Sentinels) error {
	info, err := infoOf(ctx, s.address)
	s.appearsClustered, s.dumpsExactly = info["cluster_enabled"] == "1", dumpsExactly(info)
	s.isKvrocks = info["kvrocks_version"] != ""
	switch s.clustered, s.first = s.appearsClustered, group.Describe(info); {
	case err != nil:
		return err
	case info["kvstore_version"] != "":
		s.isKvstore, s.clustered, s.shards = true, false, oneShard(s.address.Host)
	case info["sentinel_masters"] != "":
		return errors.New("this Sentinel does not name the master")
	case s.clustered:
		s.shards, err = s.layout(ctx)
	case info["role"] == "":
		return errors.New("its INFO does not say whether it is a master")
	case !s.first.IsMaster:
		return fmt.Errorf("it is a replica; name its master, %s", net.JoinHostPort(info["master_host"], info["master_port"]))
	default:
		s.shards = oneShard(s.address.Host)
	}
	for _, shard := range s.shards {
		s.groups = append(s.groups, group.New(s.address.At(shard.host), sentinels))
	}
	return err
}

func oneShard(host string) []*shard {
	all := &shard{host: host}
	for i := range all.slots {
		all.slots[i] = true
	}
	return []*shard{all}
}

// layout returns the shards as they are now, in the order of their first slots.
func (s *source) layout(ctx context.Context) (shards []*shard, first error) {
	if !s.clustered {
		host, err := s.groups[0].Master(ctx)
		if err != nil {
			return nil, err
		}
		return oneShard(host), nil
	}
	s.mu.Lock()
	hosts := slices.Clone(s.hosts)
	s.mu.Unlock()
	for _, host := range hosts {
		r, err := s.ask(ctx, host, "CLUSTER", "SLOTS")
		if err == nil && len(r.Items) > 0 {
			return s.shardsOf(r, host), nil
		}
		first = cmp.Or(first, err, errors.New("no slot has a master"))
	}
	return nil, first
}

// shardsOf reads the reply of CLUSTER SLOTS from a host.
func (s *source) shardsOf(r client.Reply, asked string) (shards []*shard) {
	own, _, _ := net.SplitHostPort(asked)
	hostOf := func(node client.Reply) string {
		return net.JoinHostPort(cmp.Or(string(node.Item(0).Text), own), strconv.FormatInt(node.Item(1).Int, 10))
	}
	slices.SortFunc(r.Items, func(a, b client.Reply) int { return cmp.Compare(a.Item(0).Int, b.Item(0).Int) })
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, run := range r.Items {
		for i := 2; i < len(run.Items); i++ {
			if host := hostOf(run.Items[i]); !slices.Contains(s.hosts, host) {
				s.hosts = append(s.hosts, host)
			}
		}
		master := hostOf(run.Item(2))
		at := slices.IndexFunc(shards, func(s *shard) bool { return s.host == master })
		if at < 0 {
			at, shards = len(shards), append(shards, &shard{host: master})
		}
		for slot := max(run.Item(0).Int, 0); slot <= min(run.Item(1).Int, ring.Slots-1); slot++ {
			shards[at].slots[slot] = true
		}
	}
	return shards
}

// current returns the shards with their present masters.
func (s *source) current(ctx context.Context) ([]*shard, error) {
	now, err := s.layout(ctx)
	if err == nil && !slices.EqualFunc(now, s.shards, func(a, b *shard) bool { return a.slots == b.slots }) {
		err = errSlotsMove
	}
	return now, err
}

// survey returns the servers of each shard.
func (s *source) survey(ctx context.Context) ([]group.Survey, error) {
	now, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	surveys, errs := make([]group.Survey, len(now)), make([]error, len(now))
	var all sync.WaitGroup
	for i, shard := range now {
		all.Go(func() {
			if surveys[i], errs[i] = s.groups[i].Survey(ctx, shard.host); s.clustered {
				surveys[i].Rivals = nil // a former replica may serve other slots
			}
		})
	}
	all.Wait()
	return surveys, cmp.Or(errs...)
}

// seekReplicas keeps asking the replicas that have never answered, until ctx ends.
func (s *source) seekReplicas(ctx context.Context) {
	for sleep(ctx, time.Second) == nil {
		for _, g := range s.groups {
			g.Seek(ctx)
		}
	}
}

// dial connects to the present master of a shard.
func (s *source) dial(ctx context.Context, shard int) (c *client.Conn, host string, err error) {
	now, err := s.current(ctx)
	if err != nil {
		return nil, "", err
	}
	c, err = client.Dial(ctx, s.address.At(now[shard].host))
	return c, now[shard].host, err
}

// ask runs one command at a server.
func (s *source) ask(ctx context.Context, host string, args ...string) (client.Reply, error) {
	c, err := client.Dial(ctx, s.address.At(host))
	if err != nil {
		return client.Reply{}, err
	}
	defer c.Close()
	return c.Do(args...)
}

// askAll runs a command at all masters.
func (s *source) askAll(ctx context.Context, args ...string) (replies []client.Reply, failed error) {
	now, failed := s.current(ctx)
	for _, shard := range now {
		r, err := s.ask(ctx, shard.host, args...)
		replies, failed = append(replies, r), cmp.Or(failed, err)
	}
	return replies, failed
}
