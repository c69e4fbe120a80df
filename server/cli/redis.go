package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"kvstore/config"
	"kvstore/resp/listen"
	"kvstore/server/acl"
	"kvstore/server/command"
)

// ownClientAddress returns the address at which a tool on this machine reaches all keys.
func ownClientAddress(c *config.Config) string {
	addrs := listen.Split(c.Server.ListenSingle + "," + c.Server.Listen)
	if len(addrs) == 0 {
		path, _ := filepath.Abs(c.Server.Unixsocket) // connecting reports a wrong path
		return "unix://" + path
	}
	host, port, _ := net.SplitHostPort(addrs[0]) // config has checked it
	if listen.IsWildcard(host) {
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}

// suggestImport logs how to load the files of a Redis that a new node finds.
func suggestImport(c *config.Config, log zerolog.Logger) {
	if config.HasNode(c.Storage.Dir) {
		return
	}
	for _, path := range c.RedisFiles() {
		if _, err := os.Stat(path); err == nil {
			path, _ = filepath.Abs(path) // it exists
			log.Warn().Msgf("this new node does not load the data of Redis by itself; to load it, run: kvstore import %s --to %s", shellWord(path), shellWord(ownClientAddress(c)))
			return
		}
	}
}

// configuredUsers returns the lines of server.users as the arguments of ACL SETUSER.
func configuredUsers(c *config.Config) (users [][]string) {
	for line := range strings.Lines(c.Server.Users) {
		if words, _ := config.SplitWords(line); len(words) > 0 { // config has checked it
			users = append(users, append([]string{words[0], "reset"}, words[1:]...))
		}
	}
	return users
}

// checkUsers returns an error for the first user of server.users with a wrong rule.
func checkUsers(c *config.Config) error {
	users := configuredUsers(c)
	if len(users) == 0 {
		return nil
	}
	catalog, password := command.NewTable().Catalog(), regexp.MustCompile(`'[<>#!].*':`)
	for _, user := range users {
		if err := catalog.Check(user[0], user[1:]); err != nil {
			return fmt.Errorf("server.users (%s): the user %q: %s", c.UserOrigin(user[0]), user[0], password.ReplaceAllString(err.Error(), "with a password:"))
		}
	}
	return nil
}

// beginStoringUsers starts storeUsers. It waits a moment, so that the first clients of a node with a
// majority are not refused.
func (n *node) beginStoringUsers(c *config.Config, users *acl.Users) {
	ctx, cancel := context.WithCancel(context.Background())
	stored := make(chan struct{})
	n.stopUsers = func() {
		cancel()
		<-stored
	}
	n.awaitsUsers.Store(true)
	go func() {
		defer close(stored)
		n.storeUsers(ctx, configuredUsers(c), users)
	}()
	select {
	case <-stored:
	case <-time.After(time.Second):
	}
}

// storeUsers sets the users of server.users once a majority can store them, and then admits clients.
func (n *node) storeUsers(ctx context.Context, list [][]string, users *acl.Users) {
	for failures := 0; len(list) > 0; {
		err := users.Set(ctx, list[0][0], list[0][1:])
		if err == nil {
			list = list[1:]
			continue
		}
		if failures++; failures%100 == 50 {
			n.log.Warn().Err(err).Msg("clients are refused until a majority of the members has stored server.users")
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return
		}
	}
	n.awaitsUsers.Store(false)
}

// refuseVersion returns the error for a client that server.ip_version excludes, or "".
func refuseVersion(version string, from net.Addr) string {
	if at, isTCP := from.(*net.TCPAddr); isTCP && version != "any" && (at.IP.To4() != nil) != (version == "4") {
		return "DENIED server.ip_version admits only clients of IPv" + version
	}
	return ""
}
