package cli

import (
	"context"
	"fmt"
)

// moveToRedis prints what the profile redis changes, asks for confirmation and moves the cluster.
func (c *clusterCall) moveToRedis() error {
	ctx := context.Background()
	plan, err := c.client.PlanProfile(ctx)
	if err != nil {
		return requestError(c.addr, err)
	}
	if plan.Changes && !c.asJSON {
		fmt.Fprintf(c.stdout, "The profile changes from %s to redis, while the cluster serves:\n", plan.From)
		for _, note := range plan.Notes {
			fmt.Fprintln(c.stdout, "-", note)
		}
	}
	if plan.Changes {
		if err := c.confirm("profile redis"); err != nil {
			return err
		}
	}
	return c.changeWithoutPlan()
}
