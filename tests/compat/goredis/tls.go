package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

// pingByTLS prints the reply to PING, or the error. own is empty, or the files of a certificate and its key.
func pingByTLS(ctx context.Context, ca, address string, own []string) {
	secure := &tls.Config{RootCAs: x509.NewCertPool()}
	if text, err := os.ReadFile(ca); !secure.RootCAs.AppendCertsFromPEM(text) {
		fail("no authority in %s: %v", ca, err)
	}
	if len(own) == 2 {
		pair, err := tls.LoadX509KeyPair(own[0], own[1])
		if err != nil {
			fail("%v", err)
		}
		secure.Certificates = []tls.Certificate{pair}
	}
	client := redis.NewClient(&redis.Options{Addr: address, TLSConfig: secure, DialTimeout: time.Minute, ReadTimeout: time.Minute})
	defer client.Close()
	fmt.Println(client.Ping(ctx).Result())
}
