package admin

import (
	"bytes"
	"context"
	"io"
	"net/http"
)

// maxReasonBytes limits the reason of a node that is not ready, which is one line.
const maxReasonBytes = 4 << 10

// Ready sends GET /readyz. It returns nil if the node serves requests.
func (c *Client) Ready(ctx context.Context) error {
	response, err := c.send(ctx, http.MethodGet, "/readyz", nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusServiceUnavailable:
		reason, _ := io.ReadAll(io.LimitReader(response.Body, maxReasonBytes)) // the status suffices
		return nodeError("not ready: " + string(bytes.TrimSpace(reason)))
	}
	return c.failure(response)
}
