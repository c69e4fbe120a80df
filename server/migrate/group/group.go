// Package group knows a Redis master with its replicas and Sentinels. It finds the master after a failover,
// and pauses the writes of all servers that could become the master.
//
// A Group learns of servers from INFO. Behind NAT an address in INFO can belong to a stranger, so a server
// counts only once it has shown a history of the master. Any goroutine may use a Group.
package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvstore/resp/client"
)

const (
	// patience is how long a server has for an answer.
	patience = 5 * time.Second
	// glance is that time for a server that is not expected to answer.
	glance = patience / 10
)

// Server is what INFO says of a server.
type Server struct {
	Host string
	Err  error // why it has not answered

	Run      string // the ID of the process
	History  string // the replication ID
	Offset   int64
	Former   string // the history before the last promotion or restart
	Fork     int64  // the offset up to which the server has that history
	IsMaster bool
	HasKeys  bool // false if that is unknown

	follows  string // the master of a replica
	linked   bool   // to that master
	replicas []string
	channels bool // clients have subscribed to some
}

// Describe reads the default sections of INFO.
func Describe(info map[string]string) Server {
	s := Server{Run: info["run_id"], History: info["master_replid"], Former: info["master_replid2"],
		IsMaster: info["role"] == "master", linked: info["master_link_status"] == "up", channels: info["pubsub_channels"] != "0"}
	s.Offset, _ = strconv.ParseInt(info["master_repl_offset"], 10, 64)
	next, _ := strconv.ParseInt(info["second_repl_offset"], 10, 64)
	if s.Fork = next - 1; info["master_host"] != "" {
		s.follows = net.JoinHostPort(info["master_host"], info["master_port"])
	}
	for name, value := range info {
		s.HasKeys = s.HasKeys || strings.HasPrefix(value, "keys=")
		if !strings.HasPrefix(name, "slave") {
			continue
		}
		if of := properties(value, ","); of["ip"] != "" && of["port"] != "0" { // a tool such as a move has no port
			s.replicas = append(s.replicas, net.JoinHostPort(of["ip"], of["port"]))
		}
	}
	return s
}

func (s Server) isJoining() bool { return s.follows != "" && !s.linked }

func properties(line, separator string) map[string]string {
	all := map[string]string{}
	for part := range strings.SplitSeq(line, separator) {
		name, value, _ := strings.Cut(part, "=")
		all[name] = value
	}
	return all
}

// Dialer connects to the server with some Host.
type Dialer func(ctx context.Context, host string) (*client.Conn, error)

// Login returns the Dialer for servers that have one login, and addresses of their own.
func Login(login client.Address) Dialer {
	return func(ctx context.Context, host string) (*client.Conn, error) { return client.Dial(ctx, login.At(host)) }
}

// talk runs fn with a connection of its own, for a limited time.
func (dial Dialer) talk(ctx context.Context, host string, fn func(*client.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	c, err := dial(ctx, host)
	if err == nil {
		defer c.Close()
		err = fn(c)
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%s does not answer", host)
	}
	return err
}

func (dial Dialer) ask(ctx context.Context, host string, args ...string) (r client.Reply, err error) {
	err = dial.talk(ctx, host, func(c *client.Conn) (err error) {
		r, err = c.Do(args...)
		return err
	})
	return r, err
}

func (dial Dialer) look(ctx context.Context, host string) Server {
	r, err := dial.ask(ctx, host, "INFO")
	s := Describe(r.Fields())
	s.Host, s.Err = host, err
	return s
}

// member is what a Group remembers of an address.
type member struct {
	related bool // it has shown a history of the master
	apart   bool // it has been a master beside the master, so it may be far behind
	silent  bool // it has not answered the last question
	// answered says that something has answered there that may be a replica: with that history, without one yet, or
	// with an error.
	answered bool
	since    time.Time // when the group has learnt of it
}

// Group is a master and the servers that can take its place.
type Group struct {
	dial      Dialer
	sentinels *Sentinels // may be nil

	mu        sync.Mutex
	master    Server    // when it last answered
	watchedAt time.Time // when a Sentinel was last seen at the master
	members   map[string]*member
	histories map[string]bool   // that masters have had
	followed  map[string]string // by process, the history that it has last replicated
}

// New returns the group of a master. sentinels may be nil.
func New(master client.Address, sentinels *Sentinels) *Group {
	return &Group{dial: Login(master), sentinels: sentinels, master: Server{Host: master.Host},
		members: map[string]*member{}, histories: map[string]bool{}, followed: map[string]string{}}
}

// member returns the entry of an address, which may be new. The caller holds mu.
func (g *Group) member(host string) *member {
	if g.members[host] == nil {
		g.members[host] = &member{since: time.Now()}
	}
	return g.members[host]
}

// note remembers what a server has said. The caller holds mu.
func (g *Group) note(s Server) {
	m := g.member(s.Host)
	_, isReply := errors.AsType[client.Error](s.Err)
	isRelated := g.histories[s.History] || g.histories[s.Former]
	m.silent, m.answered = s.Err != nil, m.answered || isRelated || isReply || s.isJoining()
	if !isRelated {
		return
	}
	if m.related = true; s.linked {
		g.followed[s.Run], m.apart = s.History, false
	}
	for _, host := range s.replicas {
		g.member(host)
	}
}

// adopt takes a server as the master, if it is one.
func (g *Group) adopt(s Server) error {
	if !s.IsMaster {
		return cmp.Or(s.Err, fmt.Errorf("%s has become a replica of %s", s.Host, s.follows))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.master, g.histories[s.History] = s, s.History != ""
	g.note(s)
	return nil
}

// isHidden reports whether an address is taken to be out of this program's reach, as those are under which a managed
// service lists its replicas. Sentinels would promote such a replica for a mere pause, so beside them none is. The
// caller holds mu.
func (g *Group) isHidden(host string) bool {
	return !g.members[host].answered && g.sentinels == nil && !g.wasWatched()
}

// timeFor returns how long an address has for an answer. One that is not in use and was silent gets little time. The
// caller holds mu.
func (g *Group) timeFor(host string) time.Duration {
	if g.members[host].silent && !g.inUse(host) {
		return glance
	}
	return patience
}

// lookAround asks all known addresses. It waits for a hidden one only while that is new.
func (g *Group) lookAround(ctx context.Context, except string) []Server {
	g.mu.Lock()
	times := map[string]time.Duration{}
	for host, m := range g.members {
		if times[host] = g.timeFor(host); g.isHidden(host) {
			times[host] = glance - time.Since(m.since)
		}
	}
	g.mu.Unlock()
	delete(times, except)
	return g.lookAt(ctx, times)
}

// Seek asks the hidden addresses, for which the other methods do not wait. It can take seconds.
func (g *Group) Seek(ctx context.Context) {
	g.mu.Lock()
	times := map[string]time.Duration{}
	for host := range g.members {
		if g.isHidden(host) {
			times[host] = g.timeFor(host)
		}
	}
	g.mu.Unlock()
	g.lookAt(ctx, times)
}

// lookAt asks some addresses, and gives each its time.
func (g *Group) lookAt(ctx context.Context, times map[string]time.Duration) []Server {
	servers := make([]Server, len(times))
	var all sync.WaitGroup
	for i, host := range slices.Sorted(maps.Keys(times)) {
		all.Go(func() {
			within, cancel := context.WithTimeout(ctx, times[host])
			defer cancel()
			servers[i] = g.dial.look(within, host)
			g.mu.Lock()
			defer g.mu.Unlock()
			g.note(servers[i])
		})
	}
	all.Wait()
	return servers
}

// inUse reports whether an address is that of the last master, or of a replica that it has listed.
func (g *Group) inUse(host string) bool {
	return host == g.master.Host || slices.Contains(g.master.replicas, host)
}

// Master returns the address of the present master. That is the server that the Sentinels name, or else the
// last master. If that has stepped down, it is the server that it follows, or else a promoted replica.
func (g *Group) Master(ctx context.Context) (string, error) {
	named := g.sentinels.Master(ctx)
	g.mu.Lock()
	named = cmp.Or(named, g.master.Host)
	g.mu.Unlock()
	last := g.dial.look(ctx, named)
	err := g.adopt(last)
	if err == nil {
		return named, nil
	}
	if last.follows != "" && g.adopt(g.dial.look(ctx, last.follows)) == nil {
		return last.follows, nil
	}
	for _, s := range g.lookAround(ctx, named) {
		if g.maySucceed(s.Host) && g.adopt(s) == nil {
			return s.Host, nil
		}
	}
	return "", err
}

func (g *Group) maySucceed(host string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members[host].related && !g.members[host].apart
}

// Promoted reports whether the process of a server was seen as a replica of its former history. A server that
// restarts from an old file has a former history too.
func (g *Group) Promoted(s Server) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return s.Former != "" && g.followed[s.Run] == s.Former
}

// Survey is the state of a group.
type Survey struct {
	Master      Server
	Replicas    []Server
	Joining     []Server // replicas that still get their first copy
	Unreachable []Server // replicas that the master lists; each has an Err
	Hidden      []Server // replicas that the master lists, that have never answered, and that no Sentinel watches
	Rivals      []Server // members that are masters too
}

// Survey asks the present master and all other members.
func (g *Group) Survey(ctx context.Context, master string) (Survey, error) {
	s := g.dial.look(ctx, master)
	if err := g.adopt(s); err != nil {
		return Survey{}, err
	}
	if s.channels {
		g.hasSentinel(ctx, master)
	}
	return g.classify(s, g.lookAround(ctx, master)), nil
}

func (g *Group) classify(master Server, others []Server) Survey {
	g.mu.Lock()
	defer g.mu.Unlock()
	v, seen := Survey{Master: master}, map[string]bool{}
	for _, s := range others {
		listed, m := slices.Contains(master.replicas, s.Host), g.member(s.Host)
		switch {
		case s.follows != "" && g.histories[s.History]:
			if !seen[s.Run] { // under another address
				v.Replicas, seen[s.Run] = append(v.Replicas, s), true
			}
		case s.IsMaster && m.related && s.Run != master.Run:
			v.Rivals, m.apart = append(v.Rivals, s), true
		case !listed:
		case s.isJoining():
			v.Joining = append(v.Joining, s)
		case g.isHidden(s.Host):
			v.Hidden = append(v.Hidden, s)
		default:
			s.Err = cmp.Or(s.Err, errors.New("another server answers at its address"))
			v.Unreachable = append(v.Unreachable, s)
		}
	}
	return v
}

// Remaining returns the replicas that still run. Its error names a server that may take writes: a master, or
// one that does not answer. Only a refused connection proves that a server has stopped. Hidden replicas do not count.
func (g *Group) Remaining(ctx context.Context) (replicas []string, err error) {
	servers := g.lookAround(ctx, "")
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range servers {
		switch {
		case errors.Is(s.Err, syscall.ECONNREFUSED), errors.Is(s.Err, fs.ErrNotExist), g.isHidden(s.Host):
		case s.Err != nil && g.inUse(s.Host):
			err = s.Err
		case s.Err != nil, !g.members[s.Host].related:
		case s.IsMaster:
			err = fmt.Errorf("%s runs as a master", s.Host)
		default:
			replicas = append(replicas, s.Host)
		}
	}
	return replicas, cmp.Or(context.Cause(ctx), err)
}

// Replaced returns an error if the address of a former master now leads to another process, or to a replica.
func (g *Group) Replaced(ctx context.Context, master Server) error {
	if now := g.dial.look(ctx, master.Host); now.Err == nil && (now.Run != master.Run || !now.IsMaster) {
		return fmt.Errorf("%s has failed over or restarted", master.Host)
	}
	return nil
}
