// Package client is the Redis client of package migrate. It speaks RESP2, pipelines without a limit,
// and reads long replies and streams of commands piece by piece.
//
// A Conn and a Reader belong to one goroutine. The bytes that they return stay valid.
package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"strings"
)

// Address says where a server is, and how to log in.
type Address struct {
	Host           string // HOST:PORT, or the path of a Unix socket
	User, Password string
	TLS            *tls.Config // nil for plain connections
}

// String returns the address without its secrets.
func (a Address) String() string { return a.Host }

// At returns the address of another server with the same login.
func (a Address) At(host string) Address {
	a.Host = host
	return a
}

var errAddress = errors.New("want HOST:PORT, redis://[[USER]:PASSWORD@]HOST[:PORT], rediss://… for TLS, or unix:///PATH; " +
	"in a password write @ as %40, / as %2F, # as %23, ? as %3F and % as %25")

// Parse reads an address. secure is the configuration for rediss://. Errors do not repeat the text,
// which may have a password.
func Parse(text string, secure *tls.Config) (a Address, err error) {
	if !strings.Contains(text, "://") {
		text = "redis://" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return a, errAddress
	}
	if password, both := u.User.Password(); both {
		a.User, a.Password = u.User.Username(), password
	} else {
		a.Password = u.User.Username() // as redis-cli reads it
	}
	switch u.Scheme {
	case "unix":
		if a.Host = u.Path; u.Host != "" || u.Path == "" {
			return a, errAddress
		}
		return a, nil
	case "rediss", "valkeys":
		a.TLS = cmp.Or(secure, &tls.Config{})
	case "redis", "valkey":
	default:
		return a, errAddress
	}
	if u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
		return a, errAddress
	}
	if db := strings.Trim(u.Path, "/"); db != "" && db != "0" {
		return a, errors.New("the address names a database, but all databases move together unless --db chooses one")
	}
	a.Host = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379"))
	return a, nil
}
