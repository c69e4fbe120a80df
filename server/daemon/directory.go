package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	clusternode "kvstore/cluster/node"
	"kvstore/cluster/replica/datadir"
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

// CheckDirectory returns why a node would not start in its directory, or would lose members or clients that it has had
// there. A warning says what it would refuse later.
func CheckDirectory(c *config.Config) (warning string, _ error) {
	r := clusternode.StoredRing(c.Storage.Dir)
	if r == nil {
		return "", checkRedisFiles(c)
	}
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(c.Storage.Dir, name))
		return err == nil
	}
	if c.Cluster.TLSCert != "" && has(datadir.PlainPeersName) {
		return "", errors.New("TLS has failed between this node and a member, and this release never uses plain text instead: " +
			"give all nodes certificates of one authority, and restart them before the upgrade")
	}
	isReachable := isOpen(strings.Join([]string{c.Server.Listen, c.Server.ListenSingle, c.Server.ListenPlain, c.Cluster.RPC, c.Cluster.Gossip, c.Admin.Listen}, ","))
	if !r.Protected && c.Server.ProtectedMode == "auto" && isReachable {
		return "", errors.New(`server.protected_mode = "auto" has meant no in this cluster, and now means yes: ` +
			`set it to "yes" beside a password and a cluster.secret, or to "no"`)
	}
	hasPassword := c.Server.Requirepass != "" || c.Server.RequirepassFile != ""
	hasKey := c.Cluster.Secret != "" || has("key") || len(r.Members) == 1
	if hasPassword && !hasKey {
		return closedToNewNodes, nil
	}
	return "", nil
}
