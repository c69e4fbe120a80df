package operator

import (
	"context"
	"fmt"
	"strings"
	"time"

	"kvstore/config/profile"
	"kvstore/server/admin"
)

// finishWithin is how long a request waits for the end of a move. It leaves time for the answer.
const finishWithin = 15 * time.Second

// PlanProfile implements admin.Operator.
func (o Operator) PlanProfile(ctx context.Context) (admin.ProfilePlan, error) {
	if o.View.Ring() == nil {
		return admin.ProfilePlan{}, errNoRing
	}
	plan, err := o.Transition.Plan(ctx)
	switch {
	case err != nil:
		return admin.ProfilePlan{}, fmt.Errorf("nothing was changed: %w", err)
	case plan.From == profile.RedisCluster:
		return admin.ProfilePlan{}, fmt.Errorf("nothing was changed: the cluster has the profile %v, which is strict already, and keeps it", plan.From)
	case plan.From.IsStrict():
		return admin.ProfilePlan{From: plan.From.String(), Notes: []string{}}, nil
	}
	notes := []string{
		"every write outside database 252 becomes strict: it needs a majority of its key's own replicas, and no fallback takes it",
		"write levels below a majority, and local ones, are raised there; QUORUM SET SLOPPY gets an error",
		"the commands of a pipeline take effect in their order, and a cache evicts strict keys too, except those of replication.strict_prefixes",
		"database 252 stays sloppy; MOVE the keys that need that beforehand, because no command may use both kinds of databases afterwards",
		"the appearance, the scope, the partitions and the primaries stay as they are",
		"there is no way back",
	}
	if len(plan.NameDynamo) > 0 {
		notes = append(notes, "remove cluster.profile from the configuration of "+strings.Join(plan.NameDynamo, ", ")+
			": a node that names dynamo keeps serving, but its next start is refused")
	}
	return admin.ProfilePlan{From: plan.From.String(), Changes: true, Notes: notes}, nil
}

// MoveToRedis implements admin.Operator.
func (o Operator) MoveToRedis(ctx context.Context) (admin.Changed, error) {
	plan, err := o.PlanProfile(ctx)
	if err != nil {
		return admin.Changed{}, err
	}
	keeper := o.Transition
	if err := keeper.Begin(ctx); err != nil {
		return outcomeOf(nil, false, err)
	}
	ctx, cancel := context.WithTimeout(ctx, finishWithin)
	defer cancel()
	keeper.Finish(ctx)
	r := o.View.Ring()
	out := changedTo(r, plan.Changes)
	out.Note, out.Pending = keeper.Status(), !r.Profile.IsStrict()
	return out, nil
}
