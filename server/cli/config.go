package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"kvstore/config"
)

// defaultFile is the configuration file in the working directory, used if no other is given.
const defaultFile = "kvstore.toml"

func runConfig(s *shell, args []string) error {
	checks := len(args) > 0 && args[0] == "check"
	if checks {
		args = args[1:]
	} else if len(args) == 0 || !strings.HasPrefix(args[0], "-") && !strings.ContainsAny(args[0], "./") && !config.IsRedisFile(args[0]) {
		return usageError("config: want kvstore config check, or kvstore config redis.conf")
	}
	c, _, err := s.loadForNode("config", args)
	if err != nil {
		return err
	}
	if ignored := c.IgnoredDirectives(); len(ignored) > 0 {
		fmt.Fprintln(s.stdout, "# ignored:", strings.Join(ignored, " "))
	}
	for _, warning := range c.Warnings() {
		fmt.Fprintln(s.stdout, "# warning:", strings.ReplaceAll(warning, "\n", " "))
	}
	if !checks {
		_, err := fmt.Fprint(s.stdout, config.File(c))
		return err
	}
	if err := fitMemory(new(*c), os.DirFS("/")); err != nil {
		return err
	}
	for _, line := range c.Describe() {
		fmt.Fprintln(s.stdout, line)
	}
	return nil
}

// loadForNode is load for a command line that may also have a redis.conf and flags of redis-server.
func (s *shell) loadForNode(command string, args []string) (*config.Config, string, error) {
	var redisFile string
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		if _, err := os.Stat(args[0]); err == nil || strings.ContainsAny(args[0], "./") {
			redisFile, args = args[0], args[1:]
		}
	}
	if strings.HasSuffix(redisFile, ".toml") {
		redisFile, args = "", append([]string{"--config=" + redisFile}, args...)
	}
	directives, args := config.RedisFlags(args)
	v := newInvocation(command)
	file := v.String("config", "", "")
	if err := v.parse(s, args); err != nil {
		return nil, "", err
	}
	c, read, err := s.loadAll(*file, redisFile, directives, v.settings)
	if err == nil {
		_, _, err = commandsAndUsers(c)
	}
	return c, read, err
}

// load reads the configuration from a file, the environment and flags. An empty file means
// KVSTORE_CONFIG, or kvstore.toml if it exists. load also returns the name of the file, or "".
func (s *shell) load(file string, flags []config.Setting) (*config.Config, string, error) {
	return s.loadAll(file, "", nil, flags)
}

func (s *shell) loadAll(file, redisFile string, directives []config.Directive, flags []config.Setting) (*config.Config, string, error) {
	origin := "--config"
	if file == "" {
		file, origin = s.getenv("KVSTORE_CONFIG"), "KVSTORE_CONFIG"
	}
	if _, err := os.Stat(defaultFile); file == "" && err == nil {
		file = defaultFile
	}
	if redisFile == "" && config.IsRedisFile(file) {
		file, redisFile = "", file
	}
	var fromFile []config.Setting
	var err error
	if file != "" {
		fromFile, err = config.ReadFile(file)
		if p, ok := errors.AsType[*fs.PathError](err); ok {
			err = fmt.Errorf("%s = %q: %w; use another file, or none for the defaults", origin, file, p.Err)
		}
		if err != nil {
			return nil, "", err
		}
	}
	fromEnv, err := config.FromEnv(s.environ)
	if err != nil {
		return nil, "", err
	}
	var redis config.Redis
	if redisFile != "" || len(directives) > 0 {
		if directives, err = config.ReadRedis(redisFile, directives); err == nil {
			redis, err = config.FromRedis(directives, slices.Concat(fromFile, fromEnv))
		}
		if err != nil {
			return nil, "", err
		}
	}
	c, err := redis.Load(fromFile, fromEnv, flags)
	return c, cmp.Or(redisFile, file), err
}

func (s *shell) getenv(name string) string {
	for _, variable := range s.environ {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}
