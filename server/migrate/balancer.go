package migrate

import (
	"context"
	"errors"

	"kvstore/resp/client"
)

// mostDials bounds the connections by which dialServer looks for a server. A load balancer that takes its servers in
// turn needs one for each.
const mostDials = 128

var errOtherServer = errors.New("another server answers there")

// dialServer connects to the server whose INFO has a value in a field. The address may be that of a load balancer. So
// it dials again after a miss, and keeps the misses open, because the balancer may choose its least busy server.
func dialServer(ctx context.Context, a client.Address, field, value string) (*client.Conn, error) {
	for range mostDials {
		c, err := client.Dial(ctx, a)
		if err != nil {
			return nil, err
		}
		info, err := c.Info("server")
		if err == nil && info[field] == value {
			return c, nil
		}
		defer c.Close()
		if err != nil {
			return nil, err
		}
	}
	return nil, errOtherServer
}
