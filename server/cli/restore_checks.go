package cli

import (
	"fmt"
	"os"
	"syscall"

	"kvstore/cluster/backup/flushed"
	"kvstore/config"
)

// givenName returns node.name, or "" if that is only the name of the host.
func givenName(c *config.Config) string {
	if c.Origin("node.name") == "default" {
		return ""
	}
	return c.Node.Name
}

// checkOwner refuses to undo a flush as root for a node of another user, which could not open the new files.
func checkOwner(backup, dir string) error {
	if info, err := os.Stat(backup); err == nil && os.Geteuid() == 0 && flushed.IsWithin(backup, dir) {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Uid != 0 {
			return fmt.Errorf("the node could not open files of root: run this as its user, as with sudo -u '#%d'", stat.Uid)
		}
	}
	return nil
}
