//go:build linux

package main

import (
	"bufio"
	"io"
	"strings"
	"testing"
)

func TestReadReplies(t *testing.T) {
	const five = "+OK\r\n$-1\r\n*-1\r\n$4\r\n-\r\n*\r\n*2\r\n:1\r\n*1\r\n$0\r\n\r\n"
	c := connection{in: bufio.NewReader(strings.NewReader(five + "-ERR no\r\n"))}
	if err := c.readReplies(5); err != nil {
		t.Fatal(err)
	}
	if err := c.readReplies(1); err == nil || err.Error() != "-ERR no" {
		t.Errorf("an error reply gives %v", err)
	}
	if err := c.readReplies(1); err != io.EOF {
		t.Errorf("the end gives %v", err)
	}
}
