package node

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"kvstore/cluster/node/registry"
	"kvstore/cluster/node/settings"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

func (n *Node) openSettings() error {
	saved, err := n.dir.Settings()
	if err != nil {
		return err
	}
	n.Settings, err = settings.Open(registry.Options{
		What: "shared settings", Self: n.id.Node, Ring: n.ring.Load, Save: n.dir.SaveSettings, Work: n.work, Logger: n.log,
		Connected: n.calls.Connected, Outdated: func() {},
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Settings, body)
		},
	}, saved, n.o.Shared)
	if err == nil {
		n.calls.Handle(call.Settings, n.Settings.Serve)
		n.calls.Handle(call.Configured, n.serveConfigured)
		n.calls.Handle(call.Configuration, n.Settings.ServePublished)
	}
	return err
}

// configuredWithin bounds the wait for a member that hangs. The caller asks again.
const configuredWithin = 2 * time.Second

// Configures says which members have a value in their settings.Memory. It does without those that are
// down and have no vote. The request is
//
//	name ‖ 0 ‖ value
func (n *Node) Configures(ctx context.Context, name, value string) settings.Agreement {
	r := n.ring.Load()
	if r == nil {
		return settings.Some
	}
	agreed := 0                            // voters
	first := int(n.differingMember.Load()) // it is likely to differ still, and then no other one is asked
	for i := range r.Members {
		at := (first + i) % len(r.Members)
		m := &r.Members[at]
		if m.ID != n.id.Node && !n.calls.Connected(m.ID) {
			continue
		}
		if !n.configures(ctx, m.ID, name, value) {
			n.differingMember.Store(int32(at))
			return settings.Some
		}
		if m.IsVoter() {
			agreed++
		}
	}
	switch voters := len(r.Voters()); {
	case agreed == voters:
		return settings.All
	case 2*agreed > voters:
		return settings.Living
	}
	return settings.Some
}

func (n *Node) configures(ctx context.Context, id ring.NodeID, name, value string) bool {
	ctx, cancel := context.WithTimeout(ctx, configuredWithin)
	defer cancel()
	_, err := n.calls.Ask(ctx, id, call.Configured, []byte(name+"\x00"+value))
	return err == nil
}

func (n *Node) serveConfigured(_ context.Context, _ ring.NodeID, request []byte) ([]byte, error) {
	if name, value, _ := strings.Cut(string(request), "\x00"); !n.Settings.Configures(name, value) {
		return nil, errors.New("the node has configured another value")
	}
	return nil, nil
}

// PollConfigurations asks the voters what they have given to settings.Store.Publish. The node must have a ring.
func (n *Node) PollConfigurations(ctx context.Context) (poll settings.Poll) {
	ctx, cancel := context.WithTimeout(ctx, configuredWithin)
	defer cancel()
	voters := n.ring.Load().Voters()
	answers := make([]map[string]string, len(voters))
	var asking sync.WaitGroup
	for i, id := range voters {
		if id == n.id.Node || n.calls.Connected(id) {
			asking.Go(func() { answers[i] = n.askConfiguration(ctx, id) })
		}
	}
	asking.Wait()
	poll.Answers = slices.DeleteFunc(answers, func(values map[string]string) bool { return values == nil })
	poll.Silent = len(voters) - len(poll.Answers)
	return poll
}

// askConfiguration returns nil if the member does not answer.
func (n *Node) askConfiguration(ctx context.Context, id ring.NodeID) (values map[string]string) {
	if body, err := n.calls.Ask(ctx, id, call.Configuration, nil); err != nil || json.Unmarshal(body, &values) != nil {
		return nil
	}
	return values
}
