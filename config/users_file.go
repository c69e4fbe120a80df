package config

import (
	"fmt"
	"slices"
	"strings"
)

// User is a user of server.users_file.
type User struct {
	Name   string
	Rules  []string // of ACL SETUSER; the first one is reset
	Origin string
}

// FileUsers reads server.users_file, if it is set. As in Redis, its words have no quotes.
func (c *Config) FileUsers() (users []User, err error) {
	if c.Server.UsersFile == "" {
		return nil, nil
	}
	text, err := readText(c.Server.UsersFile)
	if err != nil {
		return nil, fmt.Errorf("server.users_file (%s): %w", c.Origin("server.users_file"), err)
	}
	for i, line := range slices.Collect(linesOf(text)) {
		words, origin := strings.Fields(line), fmt.Sprint(c.Server.UsersFile, ":", i+1)
		switch {
		case len(words) == 0 || words[0][0] == '#':
		case len(words) < 2 || words[0] != "user" || slices.ContainsFunc(users, func(u User) bool { return u.Name == words[1] }):
			return nil, fmt.Errorf("server.users_file (%s): want the word user, a name that no other line has, and rules", origin)
		default:
			users = append(users, User{words[1], append([]string{"reset"}, c.redis.rules(words[2:])...), origin})
		}
	}
	return users, nil
}

// rules returns the rules of a user of Redis or Valkey as kvstore takes them.
func (r *Redis) rules(words []string) []string {
	if r.allChannels && !slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(w, "&") }) {
		return append([]string{"allchannels"}, words...)
	}
	return words
}
