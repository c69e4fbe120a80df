//go:build invariants

package server

import (
	"testing"

	"kvstore/storage/invariant/invarianttest"
)

func TestSlotMustGetOneReply(t *testing.T) {
	p := &pipeline{turns: new(turns)}
	at := p.push(slot{})
	p.markDone(at)
	invarianttest.ExpectPanic(t, "server: a slot gets a second reply", func() { p.markDone(at) })
}
