package migrate

import (
	"context"
)

// Back makes the Redis at o.To equal to the cluster at o.From. With o.Scan it then ends. Otherwise it keeps
// Redis equal until ctx ends, or until the nodes stop after Finish. If o.To is kvstore, it is Move.
func Back(ctx context.Context, o MoveOptions) error {
	cluster, err := openTarget(ctx, o.From, o.Databases)
	if err != nil {
		return err
	}
	servers, err := openSource(ctx, "Redis", o.To, o.Databases.atDestination(), o)
	if err != nil {
		return err
	} else if servers.isKvstore {
		return Move(ctx, o)
	}
	c := newCopier(o.Progress)
	from := &fromCluster{clusterSide: clusterSide{c: c, cluster: cluster, name: "kvstore"}}
	to := &toRedis{redisSide: redisSide{c: c, servers: servers}, from: from, replace: o.Replace}
	c.from, c.to = from, to
	b := newCopying("export", o, c, record{From: "the cluster " + cluster.id, To: o.To.Host, Master: servers.name, Databases: o.Databases.String()})
	ledger, resumes := "", false
	if !o.Scan {
		lock, err := b.lock()
		if err != nil {
			return err
		}
		defer lock.Close()
		if _, resumes, err = b.resumes(func(old record) bool { return old == b.record }); err != nil {
			return err
		}
		ledger = b.path(ledgerFile)
	}
	if to.guard, err = openGuard(ledger, resumes, o.Ignore); err != nil {
		return err
	}
	return b.run(ctx, resumes)
}
