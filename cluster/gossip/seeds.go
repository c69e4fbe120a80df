package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// obstacle is a reason for which seeds refuse this node. Of several the highest counts, because the
// operator of this node can fix it.
type obstacle uint8

const (
	// noObstacle: a seed has accepted this node, or none was asked.
	noObstacle obstacle = iota
	// waiting: the node has the same password, and admits others once all of its seeds have answered.
	waiting
	// absent: no node listens there yet, or only a proxy whose server is not up, or the node
	// refuses for another reason.
	absent
	// barred: a node answered that accepts only nodes of its own machine.
	barred
	// otherCluster: a node of another cluster.name answered.
	otherCluster
	// otherKey: only one side encrypts, or the keys differ.
	otherKey
	// otherPassword: a node without a secret knows none of this node's passwords.
	otherPassword
	// otherName: a member has this node's name.
	otherName
	// otherRing: both nodes are members, of different clusters with one name.
	otherRing
)

// nameError is the objection to a node whose name is in use.
type nameError struct{ text string }

func (e *nameError) Error() string { return e.text }

// ringError is the objection to a member of another cluster.
type ringError struct{ error }

// seedError is the reason for which a seed did not accept this node.
type seedError struct {
	why obstacle
	err error
}

func (e *seedError) Error() string { return oneLine(e.err) }
func (e *seedError) Unwrap() error { return e.err }

// obstacleOf returns the highest obstacle among the errors of several seeds.
func obstacleOf(errs []error) (why obstacle) {
	for _, err := range errs {
		if e, ok := errors.AsType[*seedError](err); ok {
			why = max(why, e.why)
		}
	}
	return why
}

// joinLines combines the errors of several seeds to one error on one line.
func joinLines(errs []error) error {
	texts := make([]string, len(errs))
	for i, err := range errs {
		texts[i] = err.Error()
	}
	return errors.New(strings.Join(texts, "; "))
}

// splitSeed splits HOST:PORT.
func splitSeed(seed string) (host string, port uint16, err error) {
	host, service, err := net.SplitHostPort(seed)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("port %q is not a number from 0 to 65535", service)
	}
	return host, uint16(n), nil
}

// resolveByDefault returns the addresses of a host name.
func resolveByDefault(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// join makes a full exchange with the node at a gossip address. Errors are of type seedError.
func (m *Members) join(addr string) error {
	reply, stop := m.transport.record(addr)
	defer stop()
	_, err := m.list.Join([]string{addr})
	if err == nil {
		return nil
	}
	// memberlist returns the delegate's objection as text.
	switch why := m.delegate.findObjection(err.Error()).(type) {
	case nil:
	case *nameError:
		return &seedError{otherName, err}
	case *ringError:
		return &seedError{otherRing, why}
	default:
		return &seedError{absent, why}
	}
	if reply.isHangUp() {
		err = fmt.Errorf("%s closed the connection without an answer, as a proxy does in front of a node that is not up yet", addr)
	}
	return &seedError{reply.obstacle(m.keys(), m.o.Label), err}
}

// explain returns why the nodes at cluster.join refuse this node, and how to fix that. Name and
// label are the names of this node and of its cluster. The subject of the text is the nodes at
// cluster.join.
func explain(why obstacle, name, label string, err error) string {
	switch why {
	case barred:
		return `has no cluster.secret, so it lets in nodes of its own machine only: set the same cluster.secret on all nodes, or server.protected_mode = "no" where there is none`
	case otherCluster:
		return fmt.Sprintf("is of a cluster of another name than cluster.name = %q; set cluster.name as it is there, or cluster.join to members of this cluster (cluster.secret must be the same, too)", label)
	case otherKey:
		return "encrypts in another way: cluster.secret must be the same on all nodes of a cluster"
	case otherPassword:
		return "has no password in common with this node: set the same server.requirepass on all nodes (with users, the password of one who may run CONFIG SET), or the same cluster.secret"
	case otherRing:
		return "is in another cluster: " + oneLine(err)
	case otherName:
		return fmt.Sprintf("has a member of this node's name, node.name = %q, already: give this node another, or stop that one if this node replaces it (%s)", name, oneLine(err))
	}
	return fmt.Sprintf("does not let this node in: %s; start a member there, or correct cluster.join", oneLine(err))
}

// refusal is the present reason for which this node is refused.
type refusal struct {
	kind  obstacle
	text  string // result of explain
	seeds string
	since time.Time // start of an unbroken series of refusals with an obstacle above absent; else zero
}

// next returns the successor of o after another attempt.
func (o *refusal) next(kind obstacle, text string, seeds []string, now time.Time) *refusal {
	n := &refusal{kind: kind, text: text, seeds: strings.Join(seeds, ",")}
	if o != nil {
		n.since = o.since
	}
	if kind <= absent {
		n.since = time.Time{}
	} else if n.since.IsZero() {
		n.since = now
	}
	return n
}

// warnLimiter limits each kind of warning to one in warnInterval.
type warnLimiter map[obstacle]time.Time

// due reports whether a warning may be logged now, and records that it is.
func (c warnLimiter) due(why obstacle, now time.Time) bool {
	if last, said := c[why]; said && now.Sub(last) < warnInterval {
		return false
	}
	c[why] = now
	return true
}
