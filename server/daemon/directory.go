package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvstore/config"
	"kvstore/server/admin/phrase"
)

const closedToNewNodes = "the cluster admits no new node, because it has a password, but no key: stop all nodes, and set the same cluster.secret on each"

// checkRedisFiles refuses a new node beside the data of a Redis. Its clients would find an empty database.
func checkRedisFiles(c *config.Config) error {
	if config.HasNode(c.Storage.Dir) {
		return nil
	}
	var found []string
	for _, path := range c.RedisFiles() {
		path, _ = filepath.Abs(path) // after an error, Stat finds nothing
		if _, err := os.Stat(path); err == nil && !slices.Contains(found, path) {
			found = append(found, path)
		}
	}
	if len(found) == 0 {
		return nil
	}
	away := filepath.Join(filepath.Dir(found[0]), "from-redis")
	moved := phrase.ShellWord(filepath.Join(away, filepath.Base(found[0])))
	for i, path := range found {
		found[i] = phrase.ShellWord(path)
	}
	return fmt.Errorf("%s has data of a Redis, and a new node would serve an empty database in its place: "+
		"1. stop that Redis, and keep the clients away; 2. run mkdir %[2]s && mv %s %[2]s; 3. start the node; "+
		"4. unless its cluster has that data already, run kvstore import %[4]s --to %s",
		found[0], phrase.ShellWord(away), strings.Join(found, " "), moved, phrase.ShellWord(OwnClientAddress(c)))
}
