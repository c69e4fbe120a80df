package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"kvstore/cluster/node/release"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/config"
	"kvstore/storage/vfs"
)

// Check returns all reasons why a node would not start with its files, or would lose members or clients that it has had.
// A warning says what the node may refuse later, or what depends on other nodes. c must come from UnderProfile, and root
// is the file system of the machine. Check changes no file, so the node may be running.
func Check(c *config.Config, root fs.FS) (warnings []string, _ error) {
	tooLarge := FitMemory(new(*c), root)
	dir := datadir.Dir{FS: vfs.OS{}, Path: c.Storage.Dir}
	r, err := dir.Ring()
	if unread, is := errors.AsType[*fs.PathError](err); is { // a start deals with a damaged ring
		return nil, errors.Join(tooLarge, fmt.Errorf("storage.dir = %q: the check needs this directory: %w; run it as the user of the node", dir.Path, unread.Err))
	}
	if r == nil {
		return newNodeWarnings(c), errors.Join(tooLarge, checkRedisFiles(c))
	}
	m := storedMember{c, dir, r}
	return m.warnings(), errors.Join(tooLarge, m.checkPlainPeers(), m.checkProtectedMode())
}

// newNodeWarnings returns the settings that stop a new node if its seeds found a cluster with it.
func newNodeWarnings(c *config.Config) (warnings []string) {
	if _, err := c.Under(c.Profile()); err != nil {
		for line := range strings.Lines(err.Error()) {
			warnings = append(warnings, "a new cluster refuses "+strings.TrimSpace(line))
		}
	}
	return warnings
}

// storedMember is a node whose directory has a ring.
type storedMember struct {
	c    *config.Config
	dir  datadir.Dir
	ring *ring.Ring
}

func (m storedMember) has(file string) bool {
	_, err := os.Stat(filepath.Join(m.dir.Path, file))
	return err == nil
}

func (m storedMember) checkPlainPeers() error {
	if m.c.Cluster.TLSCert == "" || !m.has(datadir.PlainPeersName) {
		return nil
	}
	return errors.New("TLS has failed between this node and a member, and this release never uses plain text instead: " +
		"give all nodes certificates of one authority, and restart them before the upgrade")
}

func (m storedMember) checkProtectedMode() error {
	c := m.c
	isReachable := isOpen(strings.Join([]string{c.Server.Listen, c.Server.ListenSingle, c.Server.ListenPlain, c.Cluster.RPC, c.Cluster.Gossip, c.Admin.Listen}, ","))
	if m.ring.Protected || c.Server.ProtectedMode != "auto" || !isReachable {
		return nil
	}
	return errors.New(`server.protected_mode = "auto" has meant no in this cluster, and now means yes: ` +
		`set it to "yes" beside a password and a cluster.secret, or to "no"`)
}

func (m storedMember) warnings() (warnings []string) {
	if len(m.ring.Members) == 1 {
		return nil
	}
	if id, found, _ := m.dir.Identity(); found && id.Format < release.FloorFormat {
		warnings = append(warnings, "the directory has a format from before 0.10.0: the start is refused while a member runs 0.9.0 or earlier, "+
			"and otherwise finalizes the upgrade to 0.10.0")
	}
	hasPassword := m.c.Server.Requirepass != "" || m.c.Server.RequirepassFile != ""
	if hasKey := m.c.Cluster.Secret != "" || m.has("key"); hasPassword && !hasKey {
		warnings = append(warnings, closedToNewNodes)
	}
	if len(m.c.Cluster.Join) == 0 {
		warnings = append(warnings, "cluster.join is empty, so this node would exit after the loss of its disk: set it to the cluster.gossip of the members")
	}
	return warnings
}
