package cli

import (
	"context"
	"fmt"
	"strings"

	"kvstore/storage/plural"
)

// allowStop runs kvstore cluster allow-stop.
func (c *clusterCall) allowStop() error {
	allowed, err := c.client.AllowStop(context.Background())
	if err != nil {
		return requestError(c.addr, err)
	}
	if c.asJSON {
		return writeJSON(c.stdout, allowed)
	}
	text := fmt.Sprintf("for %s, nodes stop without waiting for a quorum\n", plural.Of(allowed.Seconds/60, "minute"))
	if len(allowed.Unreached) > 0 {
		text += fmt.Sprintf("not confirmed by %s; if one of them waits, send it a second signal\n", strings.Join(allowed.Unreached, ", "))
	}
	_, err = fmt.Fprint(c.stdout, text)
	return err
}
