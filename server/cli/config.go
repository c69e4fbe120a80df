package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"kvstore/config"
)

// defaultFile is the configuration file in the working directory, used if no other is given.
const defaultFile = "kvstore.toml"

func runConfig(s *shell, args []string) error {
	if len(args) == 0 || args[0] != "check" {
		return usageError("config: want kvstore config check")
	}
	v := newInvocation("config")
	file := v.String("config", "", "")
	if err := v.parse(s, args[1:]); err != nil {
		return err
	}
	c, _, err := s.load(*file, v.settings)
	if err != nil {
		return err
	}
	for _, line := range c.Describe() {
		fmt.Fprintln(s.stdout, line)
	}
	return nil
}

// load reads the configuration from a file, the environment and flags. An empty file means
// KVSTORE_CONFIG, or kvstore.toml if it exists. load also returns the name of the file, or "".
func (s *shell) load(file string, flags []config.Setting) (*config.Config, string, error) {
	origin := "--config"
	if file == "" {
		file, origin = s.getenv("KVSTORE_CONFIG"), "KVSTORE_CONFIG"
	}
	if _, err := os.Stat(defaultFile); file == "" && err == nil {
		file = defaultFile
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
	c, err := config.Load(fromFile, fromEnv, flags)
	return c, file, err
}

func (s *shell) getenv(name string) string {
	for _, variable := range s.environ {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}
