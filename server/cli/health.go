package cli

import (
	"context"
	"fmt"
)

// runHealth is the health check of the container image, which has no HTTP client besides kvstore.
func runHealth(s *shell, args []string) error {
	v := newInvocation("health")
	file := v.String("config", "", "")
	if err := v.parse(s, args); err != nil {
		return err
	}
	client, addr, err := s.adminClient(*file, v.settings)
	if err != nil {
		return err
	}
	if err := client.Ready(context.Background()); err != nil {
		return requestError(addr, err)
	}
	_, err = fmt.Fprintln(s.stdout, "ready")
	return err
}
