package command

import (
	"bytes"
	"strings"
	"testing"

	"kvstore/cluster/node/registry"
	"kvstore/server/acl"
)

// noUsers is the store of a cluster without users.
type noUsers struct{ acl.Store }

func (noUsers) Revoked() string               { return "" }
func (noUsers) Watch(func([]registry.Update)) {}

func TestRightsOfCalls(t *testing.T) {
	table := NewTable()
	users := acl.NewUsers(table.Catalog(), noUsers{}, func() []string { return nil })
	user := users.WithRights(strings.ReplaceAll("user +@all -append %R~r* %W~w* ~both* &news", " ", "\x00"))
	for call, want := range map[string]acl.Reason{
		"get r":                          acl.Allowed,
		"get w":                          acl.DeniedKey,
		"set w v":                        acl.Allowed,
		"set r v":                        acl.DeniedKey,
		"set w v get":                    acl.DeniedKey,
		"del w":                          acl.Allowed,
		"del w r":                        acl.DeniedKey,
		"lpush r v":                      acl.DeniedKey,
		"copy r w":                       acl.Allowed,
		"copy w both":                    acl.DeniedKey,
		"sort both":                      acl.Allowed,
		"sort both get w*":               acl.DeniedKey,
		"append both v":                  acl.DeniedCommand,
		"publish news text":              acl.Allowed,
		"publish other text":             acl.DeniedChannel,
		"quorum call one one get r":      acl.Allowed,
		"quorum call one one set r v":    acl.DeniedKey,
		"quorum call one one append w v": acl.DeniedCommand,
	} {
		args := bytes.Fields([]byte(call))
		cmd, refusal := table.Resolve(nil, args)
		if cmd == nil {
			t.Fatalf("%s: %s", call, refusal)
		}
		if got := table.check(user, 0, cmd, args).reason; got != want {
			t.Errorf("%s: reason %d, want %d", call, got, want)
		}
	}
}

func TestRulesMayNameWhatOnlyRedisOrValkeyHas(t *testing.T) {
	catalog := NewTable().Catalog()
	for _, rule := range []string{"-@array", "+@search", "(~* +FT.SEARCH)", "-ts.add", "+client|capa", "-commandlog", "+commandlog|get", "-replicaof", "+@geo", "~@array"} {
		if err := catalog.Check("u", []string{rule}); err != nil {
			t.Errorf("%s: %v", rule, err)
		}
	}
	for _, rule := range []string{"-@arrays", "-ft.serch", "+client|cappa"} {
		if catalog.Check("u", []string{rule}) == nil {
			t.Errorf("%s is accepted", rule)
		}
	}
}
