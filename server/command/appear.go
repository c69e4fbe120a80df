package command

import (
	"context"
	"net"
	"strconv"
)

// single reports whether the client sees a standalone Redis, and not a node of Redis Cluster.
func (c *Ctx) single() bool { return c.Env.Single || c.Session.Single }

// redirects reports whether the client gets MOVED for keys of other nodes.
func (c *Ctx) redirects() bool { return c.Env.Redirects && !c.Session.Single }

// either returns what a standalone Redis says, or what a node of Redis Cluster says.
func (c *Ctx) either(single, cluster string) string {
	if c.single() {
		return single
	}
	return cluster
}

// port returns the port of the listener that the client sees.
func (c *Ctx) port() string {
	if _, port, err := net.SplitHostPort(c.Session.LAddr); err == nil && c.Session.Single && port != "0" {
		return port
	}
	return strconv.Itoa(c.Env.Info.Port)
}

// onlyAsCluster makes a command fail for clients that see a standalone Redis.
func onlyAsCluster(cmd *Command) *Command {
	refuses := func(c *Ctx) bool {
		if !c.single() {
			return false
		}
		if c.Env.Single && c.Env.OnClusterRefusal != nil {
			c.Env.OnClusterRefusal()
		}
		c.Error("ERR This instance has cluster support disabled") // clients compare the text, so it names no setting
		return true
	}
	if run := cmd.Local; run != nil {
		cmd.Local = func(c *Ctx) {
			if !refuses(c) {
				run(c)
			}
		}
	}
	if run := cmd.Wait; run != nil {
		cmd.Wait = func(ctx context.Context, c *Ctx) {
			if !refuses(c) {
				run(ctx, c)
			}
		}
	}
	for _, sub := range cmd.Sub {
		onlyAsCluster(sub)
	}
	return cmd
}
