package cli

import (
	"context"
	"fmt"

	"kvstore/server/admin"
)

// adminClientFor is adminClient for a command that takes only settings.
func (s *shell) adminClientFor(command string, args []string) (client *admin.Client, addr string, err error) {
	v := newInvocation(command)
	file := v.String("config", "", "")
	if err := v.parse(s, args); err != nil {
		return nil, "", err
	}
	return s.adminClient(*file, v.settings)
}

// runHealth is the health check of the container image, which has no HTTP client besides kvstore.
func runHealth(s *shell, args []string) error {
	client, addr, err := s.adminClientFor("health", args)
	if err != nil {
		return err
	}
	if err := client.Ready(context.Background()); err != nil {
		return requestError(addr, err)
	}
	_, err = fmt.Fprintln(s.stdout, "ready")
	return err
}
