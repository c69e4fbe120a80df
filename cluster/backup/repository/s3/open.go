package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Scheme begins the location of a bucket: s3://BUCKET/PREFIX.
const Scheme = "s3://"

const (
	amazon = "https://s3.amazonaws.com"
	// maxPrefix leaves room for the longest name in a key of 1,024 bytes.
	maxPrefix = 800
	// attempts lets the client follow a bucket to its region. Store.do makes all further ones.
	attempts = 2
	// stalledAfter is how long a connection may pass no byte.
	stalledAfter = 20 * time.Second
)

// Options say where the server is, and how to log in. Empty fields are taken from the variables that Amazon's
// tools use.
type Options struct {
	Endpoint, Region string
	// Keys returns the present keys of the settings. It may be called concurrently.
	Keys            func() (access, secret string)
	CredentialsFile string
	// UseRole takes the keys from the role of the machine or the pod, which asks a metadata address.
	UseRole bool
	Getenv  func(name string) string
}

// Open returns the store at a location. It sends no request.
func Open(location string, o Options) (*Store, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(location, Scheme), "/")
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	isOdd := func(segment string) bool { return segment == "" || segment == "." || segment == ".." }
	segments := strings.Split(prefix, "/")
	isBucket := !strings.ContainsAny(bucket, ":@") && s3utils.CheckValidBucketName(bucket) == nil
	isPlainPath := len(prefix) <= maxPrefix && !slices.ContainsFunc(segments[:len(segments)-1], isOdd)
	// Neither error repeats its input, in which some tools expect keys.
	if !isBucket || !isPlainPath {
		return nil, fmt.Errorf("want s3://BUCKET/PREFIX, with a plain path of at most %d bytes", maxPrefix)
	}
	endpoint, err := url.Parse(cmp.Or(o.Endpoint, o.Getenv("AWS_ENDPOINT_URL_S3"), o.Getenv("AWS_ENDPOINT_URL"), amazon))
	if err != nil || !isPlainServer(endpoint) {
		return nil, errors.New("backup.s3_endpoint: want https://HOST[:PORT] or http://HOST[:PORT]")
	}
	keys := &keyring{o: o, secrets: map[string]bool{}}
	provider, err := keys.provider()
	if err != nil {
		return nil, err
	}
	secure := endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	transport.DialContext = dial
	core, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.New(provider), Secure: secure, Transport: transport, MaxRetries: attempts,
		Region: cmp.Or(o.Region, o.Getenv("AWS_REGION"), o.Getenv("AWS_DEFAULT_REGION")),
	})
	if err != nil {
		return nil, fmt.Errorf("backup.s3_endpoint: %w", err)
	}
	return &Store{core: *core, bucket: bucket, prefix: prefix, keys: keys}, nil
}

func isPlainServer(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && strings.TrimSuffix(u.String(), "/") == u.Scheme+"://"+u.Host
}

// provider returns the source of the keys.
func (k *keyring) provider() (credentials.Provider, error) {
	if k.o.UseRole {
		return &credentials.IAM{}, nil
	}
	_, err := k.Retrieve()
	return k, err
}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{Timeout: stalledAfter}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return watchedConn{c}, nil
}

// watchedConn fails when no byte has passed for stalledAfter. A limit for a whole request would fail on a slow line.
type watchedConn struct{ net.Conn }

func (c watchedConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stalledAfter)) // the read reports a closed connection
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stalledAfter)) // the write reports a closed connection
	return c.Conn.Write(p)
}
