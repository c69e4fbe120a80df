package admin

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	// clientTimeout limits a request to a node on the same network.
	clientTimeout = 5 * time.Second
	// maxReplyBytes limits a response. A ring of 16384 partitions takes 3 MB.
	maxReplyBytes = 16 << 20
)

// Client sends requests to the admin server of a node.
type Client struct {
	addr           string // admin.listen of the node
	scheme         string
	user, password string
	http           http.Client
}

// NewClient returns a client for the node whose admin.listen is addr. If the host means all
// interfaces, the client connects to the local machine.
func NewClient(addr string) *Client {
	if host, port, err := net.SplitHostPort(addr); err == nil {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			addr = net.JoinHostPort("localhost", port)
		}
	}
	return &Client{addr: addr, scheme: "http", http: http.Client{Timeout: clientTimeout, Transport: &http.Transport{DisableKeepAlives: true}}}
}

// SetUser sets the credentials for a node that asks for a user.
func (c *Client) SetUser(name, password string) { c.user, c.password = name, password }

// SetTLS makes the client use TLS.
func (c *Client) SetTLS(config *tls.Config) {
	c.scheme, c.http.Transport = "https", &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}
}

// Nodes sends GET /v1/nodes.
func (c *Client) Nodes(ctx context.Context) (NodeList, error) {
	var list NodeList
	return list, c.get(ctx, "/v1/nodes", &list)
}

// Ring sends GET /v1/ring.
func (c *Client) Ring(ctx context.Context) (Ring, error) {
	var ring Ring
	return ring, c.get(ctx, "/v1/ring", &ring)
}

func (c *Client) get(ctx context.Context, path string, into any) error {
	return c.do(ctx, http.MethodGet, path, nil, into)
}

func (c *Client) post(ctx context.Context, path string, body, into any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPost, path, text, into)
}

// send sends a request. It reveals the password only to a server that asks for it.
func (c *Client) send(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	for asked := false; ; asked = true {
		request, err := http.NewRequestWithContext(ctx, method, c.scheme+"://"+c.addr+path, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		if asked {
			request.SetBasicAuth(c.user, c.password)
		}
		response, err := c.http.Do(request)
		if err != nil || asked || c.user == "" || !asksForLogin(response) {
			return response, err
		}
		response.Body.Close()
	}
}

// asksForLogin reports whether a request should be repeated with a login. A successful read may ask too,
// if it has withheld something.
func asksForLogin(r *http.Response) bool {
	return r.StatusCode == http.StatusUnauthorized || isRead(r.Request) && r.Header.Get(challengeHeader) != ""
}

func (c *Client) do(ctx context.Context, method, path string, text []byte, into any) error {
	response, err := c.send(ctx, method, path, text)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body := json.NewDecoder(io.LimitReader(response.Body, maxReplyBytes))
	if response.StatusCode == http.StatusOK {
		if err := body.Decode(into); err != nil {
			return fmt.Errorf("read the response of %s: %w", c.addr, err)
		}
		return nil
	}
	return c.failure(response)
}

// failure returns the error in a response.
func (c *Client) failure(response *http.Response) error {
	var p problem
	switch err := json.NewDecoder(io.LimitReader(response.Body, maxReplyBytes)).Decode(&p); {
	case err == nil && p.Error != "":
		return nodeError(p.Error)
	case response.StatusCode == http.StatusBadRequest && response.TLS == nil:
		return fmt.Errorf("%s returned status %s; if it uses TLS, add --admin.tls_ca=FILE", c.addr, response.Status)
	}
	return fmt.Errorf("%s returned status %s", c.addr, response.Status)
}

// nodeError is the error that a node returned.
type nodeError string

func (r nodeError) Error() string { return string(r) }

// IsNodeError reports whether the node returned the error itself, so it was reachable.
func IsNodeError(err error) bool {
	_, ok := errors.AsType[nodeError](err)
	return ok
}
