package command

import (
	"fmt"
	"slices"
	"strings"
)

// Disable makes commands unknown to clients and scripts. Other commands and other nodes still use them. It
// must be called before the table is in use. A name may be that of a command of Redis that kvstore lacks.
func (t *Table) Disable(names []string) error {
	for _, name := range names {
		c := t.Lookup([]byte(name))
		if c == nil && !isRedisCommand(strings.ToLower(name)) {
			return fmt.Errorf("%q is no command", name)
		}
		if c != nil {
			c.disable()
		}
	}
	t.sorted = slices.DeleteFunc(t.sorted, func(c *Command) bool { return c.disabled })
	return nil
}

func isRedisCommand(name string) bool {
	for _, g := range redisCommands() {
		if slices.Contains(g.names, name) && !strings.Contains(name, "|") {
			return true
		}
	}
	return false
}

func (c *Command) disable() {
	if c.disabled = true; c.Variant != nil {
		c.Variant.command.disable()
	}
	for _, sub := range c.Sub {
		sub.disable()
	}
}
