//go:build linux

package main

import (
	"slices"
	"testing"

	"kvstore/storage/vary"
)

func TestEachFastPathHasATrial(t *testing.T) {
	for path := range vary.FastPaths {
		if !slices.ContainsFunc(trials(), func(t trial) bool { return t.path == path && t.program.replies > 0 }) {
			t.Errorf("no load shows what %v gains", path)
		}
	}
}

func TestDigestsAreMeasuredInBytes(t *testing.T) {
	if !slices.ContainsFunc(trials(), func(t trial) bool { return t.path == vary.Digests && t.saves == savesBytes }) {
		t.Error("no trial counts the bytes that digests save")
	}
}
